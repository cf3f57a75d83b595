// The checks that this build opens what flannelette-names stores.
import { expect } from 'vitest'
import { containerOf } from '../../../src/names/containers.ts'
import { NODES_FILE, OWNERS_DIRECTORY, readNamedNodes, readOwners } from '../../../src/names/name-files.ts'
import { planNames } from '../../../src/names/name-plan.ts'
import { inspected, replicaOf } from '../names/inspected.ts'
import type { FormatCheck } from './format-check.ts'

/** Returns the names that this build serves for the service `db` of a project, with the files below `hostRoot`. */
function namesPlanned(hostRoot: string, project: string): string[] {
  const containers = [containerOf(inspected({ ...replicaOf(project, 'db'), address: '10.244.1.2' }, 1))!]
  const stored = { nodes: readNamedNodes(hostRoot + NODES_FILE), owners: readOwners(hostRoot + OWNERS_DIRECTORY) }
  return planNames({ containers, ...stored, subnets: ['10.244.1.0/24'] }).served.map(({ name }) => name)
}

export const NAMES_CHECKS = {
  // The only container of the host `one` was the service `db` of the project `shop`.
  'owners of names': (_, hostRoot) => {
    expect(namesPlanned(hostRoot, 'blog')).toEqual(['blog-db-1.one.internal', 'db.blog.one.internal'])
    expect(namesPlanned(hostRoot, 'shop')).toContain('db.one.internal')
  },
} satisfies Record<string, FormatCheck>

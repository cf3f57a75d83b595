// The check that this build opens what flannelette-names stores. The owners of names began with version 0.9.0.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { containerOf } from '../../../src/model/names/containers.ts'
import { NODES_FILE, OWNERS_DIRECTORY, readNamedNodes, readOwners } from '../../../src/model/names/name-files.ts'
import { planNames } from '../../../src/model/names/name-plan.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { inspected, replicaOf } from '../names/inspected.ts'
import type { Files, FormatCheck } from './format-check.ts'
import { relocatedScript } from './relocated-script.ts'

const STORED = 'var/lib/flannelette-names'
const NODES = [{ name: 'one', address: '10.244.1.0', isThisHost: true, hasInvitation: false }]

/** Lets the script of 0.9.0 decide the names of a host whose only container is the service `db` of the project `shop`. */
async function runScript(build: string, hostRoot: string): Promise<void> {
  const container = inspected({ ...replicaOf('shop', 'db'), address: '10.244.1.2' }, 1)
  const work = `${hostRoot}/run/flannelette-names`
  mkdirSync(work, { recursive: true })
  writeFileSync(`${work}/inspect.json`, JSON.stringify([container]))
  writeFileSync(`${work}/refused`, '')
  const script = relocatedScript(`${build}/src/build/package/systemd/flannelette-names`, hostRoot)
  const [definitions, mainPart] = script.split('\nnotify_socket=')
  expect(mainPart, 'the part of the script that must not run').toBeDefined()
  // As in the script, the call is a condition, so that a grep without a match does not end the function.
  const calls = `inspect_containers() { cat ${work}/inspect.json; }\nread_containers || exit`
  await run(['bash', '-c', `${definitions}\n${calls}`])
}

/** Resolves with the files in which the script of a build gives the name `db` to the project `shop`. */
export async function ownersOfBuild(build: string): Promise<Files> {
  const hostRoot = temporaryDirectory()
  mkdirSync(`${hostRoot}/${STORED}/owners`, { recursive: true })
  writeFileSync(`${hostRoot}/${STORED}/nodes.json`, JSON.stringify(NODES))
  await runScript(build, hostRoot)
  const owners = readdirSync(`${hostRoot}/${STORED}/owners`).map((name) => `${STORED}/owners/${name}`)
  const paths = [`${STORED}/nodes.json`, ...owners]
  return Object.fromEntries(paths.map((path) => [path, readFileSync(`${hostRoot}/${path}`, 'utf8')]))
}

/** Returns the names that this build serves for the service `db` of a project, with the files below `hostRoot`. */
function namesPlanned(hostRoot: string, project: string): string[] {
  const containers = [containerOf(inspected({ ...replicaOf(project, 'db'), address: '10.244.1.2' }, 1))!]
  const stored = { nodes: readNamedNodes(hostRoot + NODES_FILE), owners: readOwners(hostRoot + OWNERS_DIRECTORY) }
  return planNames({ containers, ...stored, subnets: ['10.244.1.0/24'] }).served.map(({ name }) => name)
}

export const NAMES_CHECKS = {
  'owners of names': (_, hostRoot) => {
    expect(namesPlanned(hostRoot, 'blog')).toEqual(['blog-db-1.one.internal', 'db.blog.one.internal'])
    expect(namesPlanned(hostRoot, 'shop')).toContain('db.one.internal')
  },
} satisfies Record<string, FormatCheck>

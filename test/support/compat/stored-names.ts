// The check that this build opens what flannelette-names stores. The owners of names began with version 0.9.0.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { linesOf } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { ROOT } from '../rules/source-tree.ts'
import type { Files, FormatCheck } from './format-check.ts'
import { relocatedScript } from './relocated-script.ts'

const STORED = 'var/lib/flannelette-names'
const NODES = [{ name: 'one', address: '10.244.1.0', isThisHost: true, hasInvitation: false }]

/**
 * Lets the script of a build decide the names of a host whose only container is the service `db` of a project. `hostRoot`
 * takes the place of /. Resolves with the names that are served.
 */
async function namesServed(build: string, hostRoot: string, project: string): Promise<string[]> {
  const labels = Object.entries({ project, service: 'db', 'container-number': '1' })
  const container = {
    Name: `/${project}-db-1`,
    Config: { Labels: Object.fromEntries(labels.map(([key, value]) => [`com.docker.compose.${key}`, value])) },
    NetworkSettings: { Networks: { flannelette: { IPAddress: '10.244.1.2' } } },
    State: { Pid: 1 },
  }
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
  return linesOf(readFileSync(`${work}/containers`, 'utf8')).map((line) => line.split(' ')[1]!)
}

/** Resolves with the files in which the script of a build gives the name `db` to the project `shop`. */
export async function ownersOfBuild(build: string): Promise<Files> {
  const hostRoot = temporaryDirectory()
  mkdirSync(`${hostRoot}/${STORED}/owners`, { recursive: true })
  writeFileSync(`${hostRoot}/${STORED}/nodes.json`, JSON.stringify(NODES))
  await namesServed(build, hostRoot, 'shop')
  const owners = readdirSync(`${hostRoot}/${STORED}/owners`).map((name) => `${STORED}/owners/${name}`)
  const paths = [`${STORED}/nodes.json`, ...owners]
  return Object.fromEntries(paths.map((path) => [path, readFileSync(`${hostRoot}/${path}`, 'utf8')]))
}

export const NAMES_CHECKS = {
  'owners of names': async (_, hostRoot) => {
    expect(await namesServed(ROOT, hostRoot, 'blog')).toEqual(['blog-db-1.one.internal', 'db.blog.one.internal'])
    expect(await namesServed(ROOT, hostRoot, 'shop')).toContain('db.one.internal')
  },
} satisfies Record<string, FormatCheck>

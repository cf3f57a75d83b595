// The bill of materials of the build, and what a package adds to it.
import { linkSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { purlsOfValidSbom, SBOM_FILE } from '../../support/package/sbom.ts'
import { ROOT, textOf } from '../../support/rules/source-tree.ts'

const EMPTY_LIST = '{"components": []}'
const manifest = (name: string, version: string): string => JSON.stringify({ name, version, license: 'MIT OR ISC' })

function treeWith(files: Record<string, string>): string {
  const root = temporaryDirectory()
  const all = { 'package.json': manifest('flannelette', '1.0.0'), [SBOM_FILE]: EMPTY_LIST, ...files }
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(`${root}/${path}`), { recursive: true })
    writeFileSync(`${root}/${path}`, text)
  }
  return root
}

async function purlsAfter(step: string, root: string): Promise<string[]> {
  await run([process.execPath, `${ROOT}/src/build/sbom/main.mjs`, step, root], { timeoutMs: 120_000 })
  return purlsOfValidSbom(readFileSync(`${root}/${SBOM_FILE}`, 'utf8'))
}

test('the build lists what the program and the pages hold, and no tool of development', () => {
  const purls = purlsOfValidSbom(textOf(SBOM_FILE))
  const { devDependencies } = JSON.parse(textOf('package.json'))
  const purlOf = (name: string): string => `pkg:npm/${name.replace('@', '%40')}@${devDependencies[name]}`
  for (const name of ['etcd3', '@grpc/grpc-js', 'commander', '@kubernetes/client-node', 'preact', 'uplot']) {
    expect(purls).toContain(purlOf(name))
  }
  for (const name of ['typescript', 'vite', 'vitest']) expect(purls).not.toContain(purlOf(name))
})

test("a package adds its npm packages and its Node, and does not change another package's list", async () => {
  const root = treeWith({
    'node_modules/@scope/a/package.json': manifest('@scope/a', '1.0.0'),
    'node_modules/@scope/a/node_modules/b/package.json': manifest('b', '1.0.0'),
    'node_modules/b/package.json': manifest('b', '2.0.0'),
    'node_modules/b/esm/package.json': '{"type": "module"}',
    node: '\0https://nodejs.org/download/release/v24.1.2/node-v24.1.2.tar.gz\0',
  })
  linkSync(`${root}/${SBOM_FILE}`, `${root}/other`)
  expect(await purlsAfter('package', root)).toEqual([
    'pkg:generic/node@24.1.2',
    'pkg:npm/%40scope/a@1.0.0',
    'pkg:npm/b@1.0.0',
    'pkg:npm/b@2.0.0',
  ])
  expect(readFileSync(`${root}/other`, 'utf8')).toBe(EMPTY_LIST)
})

// What `npm run demo` and `npm test` say first in a clone or on a machine that cannot run them.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { textOf } from '../../support/rules/source-tree.ts'

test.for([
  { system: 'Darwin', node: '24.0.0', lineEnd: '\n', remedy: 'npm run playground:build' },
  { system: 'Linux', node: '18.19.0', lineEnd: '\n', remedy: 'https://nodejs.org/en/download' },
  { system: 'Linux', node: '24.0.0', lineEnd: '\r\n', remedy: 'core.autocrlf=false' },
])('the refusal is one line that names $remedy', async ({ system, node, lineEnd, remedy }) => {
  const folder = `${temporaryDirectory()}/test/support`
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/setup.sh`, textOf('test/support/setup.sh').replaceAll('\n', lineEnd))
  const machine = `uname() { echo ${system}; }; node() { echo ${node}; }; export -f uname node`
  const { exitCode, stderr } = await attempt(['bash', '-c', `${machine}; bash "$0" unit`, `${folder}/setup.sh`])
  expect(stderr.trimEnd().split('\n')).toEqual([expect.stringContaining(remedy)])
  expect(exitCode).toBe(1)
})

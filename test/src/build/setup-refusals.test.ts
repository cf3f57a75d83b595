// What `npm run demo` and `npm test` say first in a clone or on a machine that cannot run them.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const SCRIPTS = ['src/build/setup.sh', 'test/support/setup.sh']

test.for([
  { system: 'Darwin', node: '24.0.0', lineEnd: '\n', remedy: 'npm run playground:build' },
  { system: 'Linux', node: '18.19.0', lineEnd: '\n', remedy: 'https://nodejs.org/en/download' },
  { system: 'Linux', node: '24.0.0', lineEnd: '\r\n', remedy: 'core.autocrlf=false' },
])('the refusal is one line that names $remedy', async ({ system, node, lineEnd, remedy }) => {
  const clone = temporaryDirectory()
  const machine = `uname() { echo ${system}; }; node() { echo ${node}; }; export -f uname node`
  // The script of the demo runs before the clone has a folder `test`.
  for (const script of SCRIPTS) {
    mkdirSync(dirname(`${clone}/${script}`), { recursive: true })
    writeFileSync(`${clone}/${script}`, textOf(script).replaceAll('\n', lineEnd))
    const { exitCode, stderr } = await attempt(['bash', '-c', `${machine}; bash "$0" unit`, `${clone}/${script}`])
    expect(stderr.trimEnd().split('\n')).toEqual([expect.stringContaining(remedy)])
    expect(exitCode).toBe(1)
  }
})

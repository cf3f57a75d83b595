// What `--build` accepts.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { parseBuild, parseTunnelServer } from '../../../../src/bench/command/values.ts'

test('a build has a folder, which may have spaces, after a contestant and before flags', () => {
  const folder = mkdtempSync(`${tmpdir()}/flx old - `)
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const daemonProgram = `${folder}/dist/src/main.js`
  mkdirSync(`${folder}/dist/src`, { recursive: true })
  writeFileSync(daemonProgram, '')
  expect(parseBuild(`b=gso-to-kernel ${folder}/ --workers 2`, parseBuild(`a=${folder}`))).toMatchObject({
    a: { daemonProgram, daemonArguments: [] },
    b: { daemonProgram, kernel: ['host2'], daemonArguments: ['--tunnel-gso', '--workers', '2'] },
  })
  expect(() => parseBuild(`ours=${folder}`)).toThrow('The name is taken')
})

test.each([
  ['board', 'board', 5300],
  ['2001:db8::2', '2001:db8::2', 5300],
  ['[2001:db8::2]:80', '2001:db8::2', 80],
])('--to %s', (text, host, port) => {
  expect(parseTunnelServer(text)).toEqual({ host, port })
})

// What the `install` of a tarball prints when its program does not start.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../../src/host/command.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { textOf } from '../../../support/rules/source-tree.ts'

const REFUSAL = expect.stringContaining('this tarball does not run here')

async function linesOfInstall(complaint: string): Promise<string[]> {
  const tarball = temporaryDirectory()
  mkdirSync(`${tarball}/bin`)
  writeFileSync(`${tarball}/install`, textOf('src/build/package/install.sh'))
  writeFileSync(`${tarball}/bin/flannelette`, `#!/bin/sh\necho '${complaint}' >&2\nexit 1\n`, { mode: 0o755 })
  writeFileSync(`${tarball}/bin/id`, '#!/bin/sh\necho 0\n', { mode: 0o755 })
  const { exitCode, stderr } = await attempt(['env', `PATH=${tarball}/bin:/usr/bin:/bin`, 'sh', `${tarball}/install`])
  expect(exitCode).toBe(1)
  return stderr.trimEnd().split('\n')
}

test('a native module for another host gets only the refusal', async () => {
  expect(await linesOfInstall('unexpected: Cannot find module ./linux_x64/koffi.node')).toEqual([REFUSAL])
})

test('any other cause stands before the refusal', async () => {
  expect(await linesOfInstall('this package has no Node')).toEqual(['this package has no Node', REFUSAL])
})

// The remedy for a missing raw-socket in each kind of installation. test/long/package/raw-socket.long.test.ts runs it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { rawSocketRemedy } from '../../../../../src/daemon/backend/userspace/raw-socket-remedy.ts'
import { commandsOfSteps } from '../../../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { ROOT, textOf } from '../../../../support/rules/source-tree.ts'

test('a clone keeps its tools, and an installation gets none', () => {
  expect(commandsOfSteps(rawSocketRemedy(ROOT))[0]).toContain('--include=dev')
  const installed = temporaryDirectory()
  mkdirSync(`${installed}/src/build/package`, { recursive: true })
  expect(commandsOfSteps(rawSocketRemedy(installed))[0]).toContain('--omit=dev')
})

test('npm is not sent into the files of a .deb or a tarball', () => {
  const root = temporaryDirectory()
  writeFileSync(`${root}/service`, '')
  expect(rawSocketRemedy(root)).toMatch(/different --driver/)
})

test('the lock file has the overridden nan, and names no registry', () => {
  const lock = textOf('package-lock.json')
  expect(JSON.parse(lock).packages['node_modules/nan'].version).toBe(JSON.parse(textOf('package.json')).overrides.nan)
  expect(lock).not.toContain('"resolved"')
})

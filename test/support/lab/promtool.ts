// Prometheus's own test program.
import { spawnSync } from 'node:child_process'
import { expect, type TestContext } from 'vitest'
import { isInstalled } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

export function needPromtool(context: TestContext): void {
  context.skip(!isInstalled('promtool'), 'no promtool here: npm run test:all installs it')
}

export function expectPromtoolPasses(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { cwd: ROOT, encoding: 'utf8' })
  expect(status, stdout + stderr).toBe(0)
}

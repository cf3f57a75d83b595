// `flannelette lab demo`: its output, its exit code, and that it leaves nothing.
// @module-tag daemon
import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { labFiles } from '../../../src/learn/lab/lab-state.ts'
import { existingNamespaces } from '../../../src/learn/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

/** A limit for a demo that hangs. */
const LIMIT_MS = 150_000
const MAX_LINES = 45
/** The URL and the things to try, which --once leaves out. */
const CLOSING_LINES = 11

test('lab demo --once shows the lab and the way of one packet on one screen, and leaves nothing', async () => {
  const argv = ['env', 'NO_COLOR=1', 'COLUMNS=80', ...flannelette('lab', 'demo', '--once')]
  const { exitCode, stdout, stderr } = await attempt(argv, { timeoutMs: LIMIT_MS })
  expect(stdout).toMatch(/host3 +192\.168\.56\.13 +10\.244\.3\.0\/24 +pod3\.1, pod3\.2/)
  expect(stdout).toContain('60 of 60 pings answered')
  expect(stdout.replace(/\s+/g, ' ')).toContain('Its TTL is 63: the pod sent 64, and host1 routed it once.')
  expect(stdout).toContain('Wrapped for host3: 84 + 50 = 134 bytes.')
  expect((stdout + stderr).split('\n').length).toBeLessThanOrEqual(MAX_LINES - CLOSING_LINES)
  expect(exitCode).toBe(0)
  expect(existingNamespaces('demo')).toEqual([])
  expect(existsSync(labFiles('demo').directory)).toBe(false)
})

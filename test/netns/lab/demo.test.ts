// `flannelette lab demo`: its output, its exit code, and that it leaves nothing.
import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { labFiles } from '../../../src/lab/lab-state.ts'
import { existingNamespaces } from '../../../src/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

/** A limit for a demo that hangs. */
const LIMIT_MS = 150_000

test('lab demo --once shows pings, throughput, leases and the path of one packet, and leaves nothing', async () => {
  const argv = ['env', 'NO_COLOR=1', ...flannelette('lab', 'demo', '--once')]
  const { exitCode, stdout } = await attempt(argv, { timeoutMs: LIMIT_MS })
  expect(stdout).toMatch(/pod1\.1 .*pod3\.2/s)
  expect(stdout).toMatch(/bit\/s/)
  expect(stdout).toMatch(/host3 +10\.244\.3\.0\/24 +192\.168\.56\.13/)
  expect(stdout).toMatch(/vni +1 .*which overlay network/)
  expect(exitCode).toBe(0)
  expect(existingNamespaces('demo')).toEqual([])
  expect(existsSync(labFiles('demo').directory)).toBe(false)
})

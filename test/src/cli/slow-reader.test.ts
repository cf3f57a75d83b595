// The process ends only after its output was read. test/long/terminal/ runs every command in this way.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { expect, test } from 'vitest'
import { drain } from '../../../src/command/interruption.ts'
import { attempt } from '../../../src/host/command.ts'
import { withSlowReader } from '../../support/commands/output-checks.ts'
import { HEALTHY } from '../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'

test('a slow reader gets the whole status of 500 peers, and its exit code', async () => {
  const directory = temporaryDirectory()
  writeFileSync(
    join(directory, 'status.json'),
    JSON.stringify({ ...HEALTHY, peers: Array(500).fill(HEALTHY.peers[0]) }),
  )
  const { stdout, exitCode } = await attempt(
    withSlowReader(flannelette('status', '--state-dir', directory, '-o', 'json'), 1),
  )
  expect(JSON.parse(stdout).status.peers).toHaveLength(500)
  expect(exitCode).toBe(4)
})

test('the help of run waits longer for its reader than the log of a daemon', async () => {
  const { stdout } = await attempt(withSlowReader(flannelette('run', '--help'), 3))
  expect(stdout).toContain('Exit codes:')
})

test('the wait for a reader that has stalled can be given up', async () => {
  const stalled = new Writable({ write() {} })
  stalled.write('unread')
  expect(await drain([stalled], AbortSignal.timeout(1))).toBe(false)
})

// The command that `status` suggests can be pasted into a shell, and waits for nothing that cannot come.
import { expect, test } from 'vitest'
import { reportOf } from '../../../../src/cli/status/status-report.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { makeHost, running } from '../../../support/host/agent-host.ts'

const ETCD = { name: 'etcd:http://192.0.2.9:2379/net', reachable: true, why: '' }
const ELSEWHERE = ['--state-dir', '/my state']

test.each<[string, Partial<DaemonStatus>, string]>([
  ['on etcd waits for one', { store: ETCD }, 'status --wait --for peers=1'],
  ['on a directory does not wait', { store: { ...ETCD, name: 'file:/run/store' } }, 'doctor'],
  ['with the backend alloc does not wait', { store: ETCD, dataplane: 'none' }, 'doctor'],
])('a node without peers %s', async (_, changes, words) => {
  const status = { ...(await running()).status(), ...changes }
  expect(reportOf({ isLive: true, status }, ELSEWHERE).next).toBe(`flannelette ${words} --state-dir '/my state'`)
})

test('a start is waited for unless it needs the operator', async () => {
  const host = makeHost(null)
  const { agent, status } = host.boot()
  expect(reportOf({ isLive: true, status: status() }).next).toBe('flannelette status --wait --for ready')
  const start = agent.start().catch(() => {})
  await host.clock.advance(1000)
  expect(reportOf({ isLive: true, status: status() }).next).toBe('flannelette doctor')
  await agent.stop('keep')
  await start
})

test.each([
  [null, "flannelette doctor --state-dir '/my state'"],
  ['/var/log/node', 'tail /var/log/node'],
])('a dead daemon that was started by hand, with the log %s, gets a command and a comment', async (logFile, words) => {
  const status: DaemonStatus = { ...(await running()).status(), launch: { by: 'other', logFile } }
  const { next } = reportOf({ isLive: false, status }, ELSEWHERE)
  expect(next).toBe(`${words} # then repeat the command that started it (flannelette run)`)
})

// The waits of `network set` and `doctor` for a daemon that starts with a changed config.
import { createServer } from 'node:http'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../../src/base/clock.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { API_SOCKET } from '../../../../src/model/state/file-names.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { awaitChange } from '../../../../src/setup/config/await-change.ts'
import { askStartedNodeView } from '../../../../src/tools/node/node-view.ts'
import { HEALTHY } from '../../../support/docs/status-example.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const configWith = (backend: object) =>
  JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'wireguard', ...backend } })
const OLD = configWith({})
const NEW = configWith({ Hub: 'vps' })

type Phase = readonly [config: string, status: object]

/** Serves a daemon that enters the next phase with each request, and stays in the last phase. */
async function daemonWith(...phases: Phase[]) {
  const directory = temporaryDirectory()
  const state = new StateDirectory(directory, silentLog)
  const daemon = { directory, requests: 0 }
  const server = createServer((_, response) => {
    const [config, status] = phases[Math.min(daemon.requests++, phases.length - 1)]!
    state.writeLease({ lease: hostLease(1), config })
    response.end(JSON.stringify({ ...HEALTHY, ...status }))
  })
  await new Promise<void>((resolve) => server.listen(join(directory, API_SOCKET), resolve))
  onTestFinished(() => void server.close())
  return daemon
}

test('network set waits until the daemon runs the config and knows its hub', async () => {
  const unnamed = { wireguard: { hub: 'vps' } }
  const named = { ...unnamed, lease: { ...HEALTHY.lease, hostName: 'vps' } }
  const daemon = await daemonWith([OLD, {}], [NEW, {}], [NEW, { state: 'starting' }], [NEW, unnamed], [NEW, named])
  await awaitChange(daemon.directory, NEW, systemClock())
  expect(daemon.requests).toBe(5)
})

test('network set does not wait for a daemon that has refused the change', async () => {
  const daemon = await daemonWith([OLD, {}], [OLD, { conditions: [{ code: 'change-failed' }] }])
  await awaitChange(daemon.directory, NEW, systemClock())
  expect(daemon.requests).toBe(2)
})

test('doctor waits for a start that has just begun, but not for one that hangs', async () => {
  const stateAfter = async (since: Date) => {
    const { directory } = await daemonWith([NEW, { state: 'starting', since }], [NEW, { state: 'ready' }])
    return (await askStartedNodeView(directory)).status?.state
  }
  expect(await stateAfter(new Date())).toBe('ready')
  expect(await stateAfter(new Date(0))).toBe('starting')
})

// What the daemon passes to its backends. The agent and the backends are mocks that record their arguments.
import { expect, onTestFinished, test, vi } from 'vitest'
import { ChangeSignal } from '../../../src/base/change-signal.ts'
import { silentLog } from '../../../src/base/log.ts'
import { runOptions } from '../../../src/config/options.ts'
import { type BackendHost, openBackend } from '../../../src/daemon/backend/open-backend.ts'
import { UserspaceBackend } from '../../../src/daemon/backend/userspace/userspace.ts'
import { type Context, createAgent } from '../../../src/daemon/create-agent.ts'
import { NodeAgent } from '../../../src/daemon/node/node-agent.ts'
import { flagValues } from '../../support/commands/operator-input.ts'
import { prefixes } from '../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

vi.mock('../../../src/daemon/node/node-agent.ts', () => ({ NodeAgent: vi.fn() }))
vi.mock('../../../src/daemon/node/host-integration.ts', () => ({ HostIntegration: vi.fn() }))
vi.mock('../../../src/daemon/backend/open-backend.ts', () => ({
  openBackend: vi.fn(),
  reportUnopened: vi.fn(),
  KERNEL_PROBES: {},
}))
vi.mock('../../../src/daemon/backend/userspace/userspace.ts', () => ({ UserspaceBackend: vi.fn() }))

function backendHost({ flags = {}, report = {} }): BackendHost {
  const options = runOptions(flagValues({ 'state-dir': temporaryDirectory(), ...flags }))
  const context = { options, clock: new VirtualClock(), log: silentLog, store: {}, changes: new ChangeSignal() }
  Object.assign(createAgent(context as unknown as Context), { report: () => report })
  const [agentOptions] = vi.mocked(NodeAgent).mock.lastCall!
  void agentOptions.openBackend({} as never)
  return vi.mocked(openBackend).mock.lastCall![1]
}

test('a cloud backend learns of unreadable leases, and of a store that is away', () => {
  const key = prefixes('10.244.7.0/24')
  const report = {
    store: { isReachable: false },
    lease: { state: 'held', unreadable: [{ key }] },
    peers: { leftOut: [] },
  }
  expect(backendHost({ report }).cloud().standing()).toMatchObject({ isCurrent: false, unusedSubnets: key })
})

test('the userspace dataplane gets the flags of the source check', () => {
  backendHost({ flags: { 'peer-transit': 'false', 'iptables-forward-rules': 'false' } }).userspace('')
  const [{ settings }] = vi.mocked(UserspaceBackend).mock.lastCall!
  expect(settings).toMatchObject({ sourceCheck: 'strict', sourceAllow: [], peerTransit: false })
})

test('without --allow-extension no backend gets the tools for commands', () => {
  expect(backendHost({}).extension).toThrow('only with --allow-extension')
})

test('the commands of an extension do not inherit the password of etcd', () => {
  vi.stubEnv('FLANNELD_ETCD_PASSWORD', 'hidden')
  vi.stubEnv('FLANNELETTE_ETCD_PASSWORD', 'hidden')
  onTestFinished(() => void vi.unstubAllEnvs())
  const names = Object.keys(backendHost({ flags: { 'allow-extension': 'true' } }).extension().environment)
  expect(names).toContain('PATH')
  expect(names.filter((name) => name.endsWith('_ETCD_PASSWORD'))).toEqual([])
})

// A store that stops at any point of a start does not hold the start up.
import { rmSync } from 'node:fs'
import { describe, expect, test, vi } from 'vitest'
import { delay } from '../../../../src/base/clock.ts'
import type { LeaseStore } from '../../../../src/model/lease/lease-store.ts'
import { type Host, healthOf, makeHost, remote, running } from '../../../support/host/agent-host.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

const CALLS = ['readNetworkConfig', 'read', 'acquire', 'watch'] as const
const OUTAGE_MS = 60_000
const PEER = hostLease(2)

/** Returns a store that fails for a minute, from the first call of that name. */
function stoppingAt(host: Host, first: (typeof CALLS)[number], failure: 'refuses' | 'hangs'): LeaseStore {
  const store = remote(host)
  let outage: Promise<void> | null = null
  const before = async (call: string) => {
    if (call === first && outage === null) {
      host.shared.setOutage('stopped')
      outage = delay(host.clock, OUTAGE_MS).then(() => host.shared.setOutage(null))
    }
    if (failure === 'hangs') await outage
  }
  return {
    ...store,
    readNetworkConfig: () => before('readNetworkConfig').then(() => store.readNetworkConfig()),
    read: (lease) => before('read').then(() => store.read(lease)),
    acquire: (request) => before('acquire').then(() => store.acquire(request)),
    async *watch(signal, own) {
      await before('watch')
      yield* store.watch(signal, own)
    },
  }
}

describe.each([
  ['refuses', 1000],
  ['hangs', 21_000],
] as const)('with a store that %s', (failure, limitMs) => {
  test.each(CALLS)('from the call %s on, a rebooted node starts with its saved peers', async (call) => {
    const { host, agent: previous } = await running({}, { peers: [PEER] })
    await previous.stop('keep')
    rmSync(host.subnetFile)
    const { agent, backend } = host.boot({ store: stoppingAt(host, call, failure) })
    const onStarted = vi.fn()
    void agent.start().then(onStarted)
    await host.clock.advance(limitMs)
    expect(onStarted).toHaveBeenCalled()
    expect(agent.state).toBe('degraded')
    expect(backend.tables.at(-1)?.peers).toEqual([PEER])
    expect(host.env()).toContain('FLANNEL_SUBNET')

    await host.clock.advance(2 * OUTAGE_MS)
    expect(agent.state).toBe('ready')
  })

  test('a new node that has its lease ends its start, and is ready once it knows its peers', async () => {
    const host = makeHost()
    const { agent, backend } = host.boot({ store: stoppingAt(host, 'watch', failure) })
    const onStarted = vi.fn()
    void agent.start().then(onStarted)
    await host.clock.advance(limitMs)
    expect(onStarted).toHaveBeenCalled()
    expect(backend.tables).toEqual([])
    expect(healthOf(agent).ready).toBe(false)

    await host.clock.advance(2 * OUTAGE_MS)
    expect(agent.state).toBe('ready')
  })
})

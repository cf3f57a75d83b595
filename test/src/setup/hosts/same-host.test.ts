// `--same-host` takes a subnet only from a host that does not run.
import { expect, test } from 'vitest'
import { holderKey } from '../../../../src/daemon/store/etcd/name-keys.ts'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { NETWORK_PREFIX } from '../../../../src/setup/etcd/client.ts'
import { findSuccession } from '../../../../src/setup/hosts/same-host.ts'
import type { HostSetup } from '../../../../src/setup/node/host-setup.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { peerLease } from '../../../support/host/peer-lease.ts'

const LEASE = peerLease('10.244.1.0/24', '198.18.77.1', '0a:00:00:00:00:01')

interface Situation {
  readonly isSameHost: boolean
  readonly isPinged: boolean
  /** When the daemon of the earlier host answers the question in the store. */
  readonly answersMs: number
}

/** A new host joins with the name of the host that has the lease. */
function successionIf({ isSameHost, isPinged, answersMs }: Situation) {
  const network = new MemoryNetwork()
  const { clock, transport, report, etcd } = network
  const holder = JSON.stringify({ Version: 1, Address: '198.18.77.1', Name: 'db1' })
  const publish = () => etcd.put(holderKey(NETWORK_PREFIX, leaseKey(LEASE)), holder)
  network.putLease(LEASE)
  publish()
  clock.after(answersMs, publish)
  network.answering = isPinged ? ['198.18.77.1'] : []
  const run = { ...network.optionsOf(), hostName: 'db1' }
  const request = { clock, transport, report, isSameHost, timeoutMs: 120_000, signal: new AbortController().signal }
  const setup = { request, isRepeated: false, record: { kind: { role: 'external' } }, options: { run } }
  return clock.finish(findSuccession(setup as unknown as HostSetup, run.etcd, null))
}

test.each([
  ['whose daemon answers, although the host drops echo requests', { isPinged: false, answersMs: 100 }],
  ['whose daemon answers only after nine seconds', { isPinged: false, answersMs: 9000 }],
  ['whose daemon has stopped, but which still has its containers', { isPinged: true, answersMs: Infinity }],
])('no subnet is taken from a host %s', async (_, situation) => {
  await expect(successionIf({ ...situation, isSameHost: true })).rejects.toMatchObject({
    code: 'setup-failed',
    message: expect.stringContaining('198.18.77.1'),
  })
})

test.each([true, false])('the subnet of a silent host is taken only with the flag: %s', async (isSameHost) => {
  expect(await successionIf({ isSameHost, isPinged: false, answersMs: Infinity })).toMatchObject({
    predecessor: { name: 'db1' },
    isTaken: isSameHost,
  })
})

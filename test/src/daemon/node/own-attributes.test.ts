// The copy of a host's disk announces neither the WireGuard key nor the MAC of the original; a host that has moved works.
import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { publicKeyOf } from '../../../../src/model/lease/wireguard-lease.ts'
import { CONFIG, ETH0, type Host, makeHost, started, stopped } from '../../../support/host/agent-host.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'
import { MemoryCluster } from '../../../support/kubernetes/memory-cluster.ts'
import { nodeObject } from '../../../support/kubernetes/objects.ts'

const OTHER = parseIpv4('203.0.113.7')!
const ELSEWHERE: Partial<AgentOptions> = {
  selectUnderlay: async () => ({ ...ETH0, addresses: [OTHER], hostAddresses: [OTHER] }),
}
const STORED_KEY = keyOf(1)
const NEW_KEY = keyOf(2)

async function startWithStoredKey(host: Host, changes: Partial<AgentOptions> = {}) {
  const node = host.boot(changes)
  Object.assign(node.backend, { leaseData: STORED_KEY, replaceKey: () => NEW_KEY })
  await node.agent.start()
  return node
}

async function stoppedWithWireguard() {
  const host = makeHost(JSON.stringify({ ...JSON.parse(CONFIG), Backend: { Type: 'wireguard' } }))
  await (await startWithStoredKey(host)).agent.stop('keep')
  return { host, original: host.shared.leases()[0]! }
}

test.each([
  ['the whole state', false],
  ['only the key', true],
])('a copy with %s announces a new key, and leaves the lease of the original alone', async (_, isStateRemoved) => {
  const { host, original } = await stoppedWithWireguard()
  if (isStateRemoved) rmSync(`${host.directory}/state`, { recursive: true })
  const { status } = await startWithStoredKey(host, ELSEWHERE)
  const leases = host.shared.leases()
  expect(leases).toContainEqual(original)
  expect(leases.map(publicKeyOf).sort()).toEqual([STORED_KEY, NEW_KEY].sort())
  expect(status()).toMatchObject({ state: 'ready', peers: [{ publicIp: '192.0.2.1' }], leftOut: [] })
  expect(host.log.of('wireguard-key-replaced')).toHaveLength(1)
})

test.each<[string, Partial<AgentOptions>, boolean]>([
  ['is restarted', {}, false],
  ['gets a --public-ip', { publicAddresses: [OTHER] }, false],
  ['has moved, and whose lease has expired,', ELSEWHERE, true],
])('a host that %s keeps its key and subnet', async (_, changes, isExpired) => {
  const { host, original } = await stoppedWithWireguard()
  if (isExpired) host.shared.edit(() => [])
  await startWithStoredKey(host, changes)
  const leases = host.shared.leases()
  expect(leases.map(publicKeyOf)).toEqual([STORED_KEY])
  expect(leases[0]!.tunnels[0].subnet).toEqual(original.tunnels[0].subnet)
})

test('a copy that has the MAC without the lease announces a new MAC, and keeps that one', async () => {
  const { host, first } = await stopped()
  rmSync(`${host.directory}/state/lease.json`)
  const copy = await started(host, ELSEWHERE)
  const { vtepMac } = copy.status().lease!
  expect(vtepMac).not.toBe(first.status().lease!.vtepMac)
  await copy.agent.stop('keep')
  expect((await started(host, ELSEWHERE)).status().lease!.vtepMac).toBe(vtepMac)
  expect(host.log.of('mac-replaced')).toHaveLength(1)
})

test('in Kubernetes a copy that starts as another Node announces a new MAC, and keeps that one', async () => {
  const cluster = new MemoryCluster()
  const host = makeHost()
  cluster.create(nodeObject('node1', ['10.244.1.0/24']))
  cluster.create(nodeObject('node2', ['10.244.2.0/24']))
  const run = async (name: string, changes: Partial<AgentOptions> = {}) => {
    const { agent, status } = await started(host, { store: cluster.open(name), clock: cluster.clock, ...changes })
    const { vtepMac } = status().lease!
    await agent.stop('keep')
    return vtepMac
  }
  const original = await run('node1')
  const copy = await run('node2', ELSEWHERE)
  expect(copy).not.toBe(original)
  expect(await run('node2', ELSEWHERE)).toBe(copy)
})

// Which routes a node removes, and when; and many nodes that check at once.
import { describe, expect, test } from 'vitest'
import { CLOUD_RESYNC_MS, cloudLease, MemoryVpc, subnetOfHost } from '../../../../support/host/memory-vpc.ts'
import { prefixes } from '../../../../support/host/peer-lease.ts'

const GONE = subnetOfHost(2)
const THREE_CHECKS_MS = 4 * CLOUD_RESYNC_MS

/** Node 1 has seen the lease of node 2, whose instance still runs. */
async function withPeer() {
  const vpc = new MemoryVpc()
  vpc.tables['rtb-a']![GONE] = 'eni-2'
  const node = await vpc.start(1, [cloudLease(2)])
  await vpc.clock.advance(THREE_CHECKS_MS)
  return { vpc, ...node, isRouted: () => GONE in vpc.tables['rtb-a']! }
}

test('the route of a lease that has ended is removed, but not within one interval', async () => {
  const { vpc, backend, isRouted, log } = await withPeer()
  await backend.setPeers([])
  for (let second = 0; second < CLOUD_RESYNC_MS / 1000; second++) {
    backend.resync()
    await vpc.clock.advance(999)
  }
  expect(isRouted()).toBe(true)
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(log.messages('cloud-route-removed')).toEqual([`removed the route ${GONE} in rtb-a to eni-2: it has no lease`])
  // A later route of that subnet is not that of the node which has left.
  vpc.tables['rtb-a']![GONE] = 'eni-9'
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(isRouted()).toBe(true)
})

test.each([
  ['to a terminated instance', '10.244.9.0/24', 'eni-8', false],
  ['to a stopped instance whose lease was never seen', '10.244.9.0/24', 'eni-7', true],
  ['below SubnetMin, to a terminated instance', '10.244.0.0/24', 'eni-8', true],
  ['above SubnetMax, to this instance', '10.244.253.0/24', 'eni-1', true],
  ['to this instance, of an earlier subnet', '10.244.9.0/24', 'eni-1', false],
  ['to a running instance whose lease was never seen', '10.244.9.0/24', 'eni-9', true],
  ['outside the network', '10.99.0.0/24', 'eni-8', true],
  ['of another size', '10.244.9.9/32', 'eni-8', true],
  ['of the whole network to this instance', '10.244.0.0/16', 'eni-1', true],
  ['to a gateway', '10.244.9.0/24', 'igw-1', true],
])('a route without a lease %s: %s via %s stays: %s', async (_, destination, target, stays) => {
  const vpc = new MemoryVpc()
  vpc.stopped.add(7)
  vpc.terminated.add(8)
  for (const table of Object.values(vpc.tables)) table[destination] = target
  await vpc.start(1)
  await vpc.clock.advance(THREE_CHECKS_MS)
  // No node uses the second table.
  expect(Object.values(vpc.tables).map((table) => destination in table)).toEqual([stays, true])
})

test('where the store assigns the subnets, the first of the network can have had a lease', async () => {
  const vpc = new MemoryVpc()
  vpc.terminated.add(8)
  vpc.tables['rtb-a'] = { '10.244.0.0/24': 'eni-8', '10.244.9.0/25': 'eni-8' }
  await vpc.start(1, [], { isAssigned: true })
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(Object.keys(vpc.tables['rtb-a'])).toEqual(['10.244.9.0/25', subnetOfHost(1)])
})

describe('another cluster in the same table, with the subnet of a node that leaves', () => {
  test.each(['running', 'stopped'])('keeps its route to a %s instance, which is looked up once', async (state) => {
    const { vpc, backend } = await withPeer()
    vpc.tables['rtb-a']![GONE] = 'eni-9'
    if (state === 'stopped') vpc.stopped.add(9)
    await backend.setPeers([])
    await vpc.clock.advance(10 * THREE_CHECKS_MS)
    expect(vpc.tables['rtb-a']![GONE]).toBe('eni-9')
    const count = (action: string) => vpc.calls.filter((call) => call === action).length
    expect(count('DescribeInstances')).toBe(count('DescribeRouteTables') + 1)
  })

  test('has its route deleted at most once, if the instance of that node has joined it', async () => {
    const { vpc, backend } = await withPeer()
    await backend.setPeers([])
    for (let second = 0; second < 3600; second += 10) {
      await vpc.clock.advance(10_000)
      vpc.tables['rtb-a']![GONE] = 'eni-2'
    }
    expect(vpc.writes.filter((write) => write.includes('DeleteRoute'))).toEqual([`1 DeleteRoute rtb-a ${GONE}`])
  })
})

test('the route of a stopped instance is removed when its lease has ended', async () => {
  const { vpc, backend, isRouted } = await withPeer()
  vpc.stopped.add(2)
  await backend.setPeers([])
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(isRouted()).toBe(false)
})

test('a lease with another public address is recognised by the addresses of its Node', async () => {
  const { vpc, backend, isRouted } = await withPeer()
  await backend.setPeers([{ ...cloudLease(77, GONE), nodeAddresses: [cloudLease(2).attributes.publicIp] }])
  await backend.setPeers([])
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(isRouted()).toBe(false)
})

test('the route of a stopped instance stays while its lease lives, also one that is left out', async () => {
  const { vpc, backend, standing, isRouted } = await withPeer()
  vpc.stopped.add(2)
  await vpc.clock.advance(THREE_CHECKS_MS)
  standing.unusedSubnets = prefixes(GONE)
  await backend.setPeers([])
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(isRouted()).toBe(true)
})

test('nothing is removed while the store is away, nor at once when it is back', async () => {
  const { vpc, backend, standing, isRouted } = await withPeer()
  await backend.setPeers([])
  backend.resync()
  await vpc.clock.advance(0)
  standing.isCurrent = false
  await vpc.clock.advance(THREE_CHECKS_MS)
  standing.isCurrent = true
  await vpc.clock.advance(CLOUD_RESYNC_MS - 1)
  expect(isRouted()).toBe(true)
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(isRouted()).toBe(false)
})

test('a reading that lags does not remove the route of the next holder', async () => {
  const { vpc, backend } = await withPeer()
  await backend.setPeers([])
  backend.resync()
  await vpc.clock.advance(CLOUD_RESYNC_MS - 1)
  await backend.setPeers([cloudLease(9, GONE)])
  await vpc.start(9, [cloudLease(1)], { subnet: GONE })
  const shown = structuredClone(vpc.tables)
  shown['rtb-a']![GONE] = 'eni-2'
  vpc.frozen = shown
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(vpc.writes.filter((write) => write.includes('DeleteRoute'))).toEqual([])
})

test('twenty nodes in two zones write each route once, remove each once, and read little', async () => {
  const vpc = new MemoryVpc()
  const hosts = Array.from({ length: 20 }, (_, index) => index + 1)
  const staying = hosts.slice(0, 14)
  const peersOf = (host: number, all: number[]) => all.filter((other) => other !== host).map((one) => cloudLease(one))
  const routesOf = (all: number[]) => Object.fromEntries(all.map((host) => [subnetOfHost(host), `eni-${host}`]))
  for (const host of hosts) if (host % 2 === 0) vpc.inSecondZone.add(host)
  const nodes = await Promise.all(hosts.map((host) => vpc.start(host, peersOf(host, hosts))))
  await vpc.clock.advance(CLOUD_RESYNC_MS / 2)
  expect(vpc.tables).toEqual({ 'rtb-a': routesOf(hosts), 'rtb-b': routesOf(hosts) })
  for (const [index, { backend }] of nodes.entries()) {
    await (index < staying.length ? backend.setPeers(peersOf(index + 1, staying)) : backend.stop('keep'))
  }
  await vpc.clock.advance(THREE_CHECKS_MS)
  expect(vpc.tables).toEqual({ 'rtb-a': routesOf(staying), 'rtb-b': routesOf(staying) })
  expect(vpc.calls.filter((call) => !call.startsWith('Describe'))).toHaveLength(2 * (20 + 6))
  expect(nodes.flatMap(({ codes }) => codes())).toEqual([])
  const before = vpc.calls.length
  await vpc.clock.advance(CLOUD_RESYNC_MS)
  expect(vpc.calls.length - before).toBeLessThanOrEqual(2 * staying.length)
})

test('a node with hundreds of peers without a route checks less often than once in the time of a round of all', async () => {
  const vpc = new MemoryVpc()
  const peers = Array.from({ length: 250 }, (_, index) => cloudLease(index + 2))
  const { backend } = await vpc.start(1, peers.slice(0, 200))
  for (let count = 200; count < peers.length; count++) {
    await backend.setPeers(peers.slice(0, count))
    await vpc.clock.advance(1000)
  }
  expect(vpc.calls.filter((call) => call === 'DescribeRouteTables').length).toBeLessThanOrEqual(3)
})

// Random routes and policy rules on the real kernel: unless a condition says otherwise, the table sends a
// packet to the peer whose VTEP address the kernel has chosen as its gateway.
// @module-tag tun
import { expect, test } from 'vitest'
import { encodeForwardingTable, ForwardingTable, parseIpv4 } from '../../../dataplane/index.ts'
import { planTable } from '../../../src/daemon/backend/routes/table-additions.ts'
import { batchEach } from '../../../src/host/ip.ts'
import { readHostRouting } from '../../../src/host/routes/host-routing.ts'
import { lookUpRoutes } from '../../../src/host/routes/route-lookup.ts'
import { IPV4_NETWORK, localVtep } from '../../support/host/local-vtep.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { hostLease } from '../../support/host/peer-lease.ts'
import { rounds } from '../../support/seed.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

const ROUNDS = rounds(60)
const TABLES = ['main', '7', '8']
const PREFIXES = ['0.0.0.0/0', '198.51.0.0/16', '198.51.100.0/24', '198.51.100.128/25', '198.51.7.0/24']
const DESTINATIONS = ['203.0.113.1', '198.51.1.1', '198.51.100.1', '198.51.100.200', '198.51.7.1']
const PEERS = [2, 3].map((host) => hostLease(host))

function randomHost(random: () => number): string[] {
  const oneOf = (list: readonly string[]) => list[Math.floor(random() * list.length)]!
  const route = () => {
    const hop = oneOf(['via 10.244.2.0 dev flannel.1 onlink', 'via 10.244.3.0 dev flannel.1', 'dev other'])
    const place = `${oneOf(PREFIXES)} table ${oneOf(TABLES)} metric ${oneOf(['1', '2'])}`
    return random() < 0.2 ? `route add ${oneOf(['throw', 'blackhole'])} ${place}` : `route add ${place} ${hop}`
  }
  const rule = (_: unknown, index: number) => {
    const selector = oneOf(['', '', 'fwmark 1', 'not fwmark 1', `to ${oneOf(PREFIXES)}`, `not to ${oneOf(PREFIXES)}`])
    const lookup = `lookup ${oneOf(TABLES)}`
    const action = oneOf([lookup, lookup, lookup, `${lookup} suppress_prefixlength 16`, 'goto 32766'])
    return `rule add priority ${index + 1} ${selector} ${action}`
  }
  return [
    ...[1, 2, 3].map((priority) => `rule delete priority ${priority}`),
    ...TABLES.map((table) => `route flush table ${table}`),
    'route add 10.244.0.0/16 dev flannel.1 proto 142',
    ...Array.from({ length: 5 }, route),
    ...Array.from({ length: 3 }, rule),
  ]
}

test('the table chooses the peer that the kernel chooses, or a condition is raised', async () => {
  const where = { namespace: ownNamespace() }
  const devices = ['flannel.1', 'other'].flatMap((name) => [`tuntap add ${name} mode tun`, `link set ${name} up`])
  expect(await batchEach('ip', [...devices, 'address add 10.244.1.0/32 dev flannel.1'], where)).toEqual([])
  const random = seededRandom(1)
  const packets = DESTINATIONS.map(
    (destination) => ({ family: 'ipv4', protocol: 'icmp', state: 'new', direction: 'output', destination }) as const,
  )
  const queries = [0, 1].flatMap((mark) => packets.map((packet) => ({ packet, mark })))
  let compared = 0
  for (let round = 0; round < ROUNDS; round++) {
    const commands = randomHost(random)
    await batchEach('ip', commands, where)
    const routing = await readHostRouting('flannel.1', [IPV4_NETWORK.network], where)
    const { entries, additions, conditions } = planTable(PEERS, localVtep({ networks: [IPV4_NETWORK] }), routing)
    if (conditions.length > 0) continue
    const table = new ForwardingTable(encodeForwardingTable(entries, 1, undefined, additions))
    for (const [index, { hops }] of (await lookUpRoutes(queries, [], where)).entries()) {
      if (hops[0]?.device !== 'flannel.1') continue
      const { destination } = queries[index]!.packet
      const peerOf = (address: string) => table.peer(table.lookup(parseIpv4(address)!))
      expect(peerOf(destination), `${destination} after\n${commands.join('\n')}`).toBe(peerOf(hops[0].gateway!))
      compared += 1
    }
  }
  expect(compared).toBeGreaterThan(ROUNDS)
})

// The quick probe for a hole in the MTU: which peers are asked, with what, for how long, and what is found.
import { describe, expect, test } from 'vitest'
import type { PeerStatus } from '../../../../../src/model/status/daemon-status.ts'
import { PEERS_ASKED, probeLargePackets } from '../../../../../src/tools/doctor/ping/large-packets.ts'
import { HOST_GW, LOCAL, type Network, probesOf, TWO_TUNNELS } from '../../../../support/commands/described-network.ts'
import { peer, withIpv6, withPeers } from '../../../../support/commands/doctor-facts.ts'

const VTEP = '10.244.2.0'
/** A network in which packets larger than `limit` to one VTEP do not pass. */
const network = (limit: number, more: Partial<Network> = {}) => {
  return probesOf({ answers: [VTEP], limits: { [VTEP]: limit }, ...more })
}
const viewOf = (...peers: PeerStatus[]) => withPeers(...peers).view
const one = viewOf(peer(2, { state: 'active' }))

describe('which peers are asked', () => {
  const addressesOf = async (view: typeof one, local = LOCAL) => {
    const probes = network(9000)
    await probeLargePackets(view, local, probes)
    return [...new Set(probes.echoes.map(({ address }) => address))]
  }

  test('those that packets came from recently first, and silent ones only if there is room', async () => {
    const states = ['idle', 'no-answer', 'sending', 'active', null] as const
    const peers = states.map((state, index) => peer(index + 2, { state }))
    expect(await addressesOf(viewOf(...peers))).toEqual(['10.244.5.0', '10.244.4.0', '10.244.6.0', '10.244.2.0'])
    expect(await addressesOf(viewOf(peers[1]!))).toEqual(['10.244.3.0'])
  })

  test('a few of many, all at the same time', async () => {
    const many = Array.from({ length: 9 }, (_, index) => peer(index + 1, { state: 'active' }))
    expect(await addressesOf(viewOf(...many))).toHaveLength(PEERS_ASKED)
  })

  test('the host itself where there is no tunnel', async () => {
    expect(await addressesOf(one, HOST_GW)).toEqual(['192.0.2.2'])
  })

  test('both VTEPs of a peer with two tunnels, each by its own MTU', async () => {
    const probes = probesOf({ answers: [VTEP, '10.244.3.0', 'fd00:10:244:2::', 'fd00:10:244:3::'] })
    await probeLargePackets(withIpv6().view, TWO_TUNNELS, probes)
    const large = probes.echoes.flatMap(({ address, options: { packetBytes } }) =>
      packetBytes ? [[address, packetBytes]] : [],
    )
    expect(large).toEqual([
      ['10.244.2.0', 1450],
      ['fd00:10:244:2::', 1430],
      ['10.244.3.0', 1450],
      ['fd00:10:244:3::', 1430],
    ])
  })
})

describe('what is found', () => {
  test.each([
    ['all passes', network(1450), { largePasses: true, limitBytes: null }, 1],
    ['large ones vanish, and are tried twice', network(1350), { largePasses: false, limitBytes: null }, 2],
    ['a limit is named', network(1350, { reportsLimit: true }), { largePasses: false, limitBytes: 1350 }, 1],
    ['answers were late the first time', network(1450, { late: 1 }), { largePasses: true, limitBytes: null }, 2],
  ])('%s', async (_, probes, expected, series) => {
    const [found] = await probeLargePackets(one, LOCAL, probes)
    expect(found).toMatchObject({ publicIp: '192.0.2.2', smallPasses: true, ...expected })
    expect(probes.echoes).toHaveLength(2 * series)
  })

  test('two series take less than two seconds', async () => {
    const probes = network(1350)
    await probeLargePackets(one, LOCAL, probes)
    const longest = probes.echoes.map(
      ({ options: { count, intervalMs = 0, waitMs = 0 } }) => (count - 1) * intervalMs + waitMs,
    )
    expect(2 * Math.max(...longest)).toBeLessThan(2000)
  })
})

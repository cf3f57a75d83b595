// Peer IDs of IPv6: the same ID for the same address, and an address for every ID.
import { describe, expect, it } from 'vitest'
import { IPV4_PEER_ADDRESSES, Ipv6PeerAddresses } from '../../../../dataplane/engine/source-check/peer-addresses.ts'
import { encodeForwardingTable, ForwardingTable } from '../../../../dataplane/forwarding/forwarding-table.ts'
import { PeerIds } from '../../../../dataplane/forwarding/peer-ids.ts'
import { prefixAround } from '../../../../dataplane/wire/prefix.ts'
import { bytesOfIpv6, ip6 } from '../../../support/engine/packets.ts'

const PEER = ip6('fd00::12')
const OTHER = ip6('fd00::13')
const MAX_UNKNOWN_SOURCES = 64

function addressesOf(peers: readonly bigint[], peerIds = new PeerIds()) {
  const addresses = new Ipv6PeerAddresses()
  const replace = (now: readonly bigint[]) => {
    const entries = now.map((underlayAddress, n) => ({
      prefix: prefixAround(n * 256, 24),
      vtep: { underlayAddress, port: 8472, mac: 1, vni: 1 },
    }))
    addresses.replaceTable(new ForwardingTable(encodeForwardingTable(entries, 1, peerIds)))
  }
  replace(peers)
  const idOf = (address: bigint) => addresses.peerIdAt(new DataView(bytesOfIpv6(address).buffer), 0)
  const written = (peerId: number) => {
    const bytes = new Uint8Array(16).fill(0xee)
    addresses.writeAddress(peerId, new DataView(bytes.buffer), 0)
    return bytes
  }
  return { addresses, replace, idOf, written }
}

describe('addresses of IPv6', () => {
  it('are written and returned for the ID under which they were received', () => {
    const { addresses, idOf, written } = addressesOf([PEER, OTHER])
    for (const address of [PEER, OTHER, PEER, ip6('2001:db8::1')]) {
      expect(written(idOf(address))).toEqual(bytesOfIpv6(address))
      expect(addresses.addressOf(idOf(address))).toBe(address)
    }
  })

  it('that leave the table become unknown sources, and those that enter it peers', () => {
    const { replace, idOf } = addressesOf([PEER])
    const before = idOf(PEER)
    expect(before).toBeGreaterThan(0)
    expect(idOf(OTHER)).toBeLessThan(0)
    replace([OTHER])
    expect(idOf(OTHER)).toBeGreaterThan(0)
    expect(idOf(PEER)).toBeLessThan(0)
    replace([PEER, OTHER])
    expect(idOf(PEER)).toBe(before)
  })

  it('of unknown sources have one ID each, also when several alternate', () => {
    const { idOf } = addressesOf([])
    const first = idOf(1n)
    const second = idOf(2n)
    expect([idOf(1n), idOf(2n), idOf(1n)]).toEqual([first, second, first])
    expect(first).not.toBe(second)
  })

  it('of unknown sources are forgotten, the earliest first, when there are too many', () => {
    const { addresses, idOf } = addressesOf([])
    const first = idOf(ip6('2001:db8::1'))
    for (let n = 0; n < MAX_UNKNOWN_SOURCES; n++) idOf(ip6('2001:db8:1::') + BigInt(n))
    expect(addresses.addressOf(first)).not.toBe(ip6('2001:db8::1'))
  })

  it('are zeros for an ID that is not in use', () => {
    const { addresses, written } = addressesOf([PEER])
    expect(written(9999)).toEqual(new Uint8Array(16))
    expect(addresses.addressOf(9999)).toBe(0n)
  })
})

it('an IPv4 address is its own peer ID, signed or unsigned', () => {
  expect(IPV4_PEER_ADDRESSES.addressOf(0xc0000201 | 0)).toBe(0xc0000201)
  expect(IPV4_PEER_ADDRESSES.addressOf(0xc0000201)).toBe(0xc0000201)
})

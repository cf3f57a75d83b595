// The sources and destinations that a table admits, against a linear search.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { encodeForwardingTable, ForwardingTable, NO_ENTRY } from '../../../dataplane/forwarding/forwarding-table.ts'
import { NO_ADDITIONS } from '../../../dataplane/forwarding/remote-vtep.ts'
import { containsAddress, type Prefix, prefixAround } from '../../../dataplane/wire/prefix.ts'
import { bytesOfIpv6, viewOf } from '../../support/engine/packets.ts'
import { rounds } from '../../support/seed.ts'

/** Addresses with few variable bits, so that prefixes nest and repeat. */
const addresses = fc.oneof(
  fc.nat(15).map((bits) => (bits << 28) >>> 0),
  fc.nat(15).map((bits) => BigInt(bits) << 124n),
)
const prefixes = fc.tuple(addresses, fc.nat(4)).map(([address, length]) => prefixAround(address, length))
const ENTRIES = [1, 2, 3].map((peer) => ({
  prefix: prefixAround(peer, 32),
  vtep: { underlayAddress: peer, port: 8472, mac: peer, vni: 1 },
}))

function inMemory(address: number | bigint): [DataView, number, number] {
  if (typeof address === 'bigint') return [viewOf(bytesOfIpv6(address)), 6, 0]
  const view = new DataView(new ArrayBuffer(4))
  view.setUint32(0, address)
  return [view, 4, 0]
}

function around<Row extends { readonly prefix: Prefix }>(rows: readonly Row[], address: number | bigint): Row[] {
  return rows.filter(({ prefix }) => containsAddress(prefix, address))
}

test('a source is admitted from every known peer whose prefix contains it, up to the first prefix without a peer', () => {
  const rows = fc.array(fc.record({ prefix: prefixes, peer: fc.constantFrom(1, 2, 3, 4, null) }), { maxLength: 12 })
  const property = fc.property(rows, addresses, (sources, address) => {
    const table = new ForwardingTable(encodeForwardingTable(ENTRIES, 1, undefined, { ...NO_ADDITIONS, sources }))
    const { admissions } = table
    const found = new Set<number>()
    for (let row = admissions.firstRow(...inMemory(address)); row !== NO_ENTRY; row = admissions.nextRow(row)) {
      if (admissions.entry(row) !== NO_ENTRY) found.add(table.peer(admissions.entry(row)))
    }
    const matching = around(sources, address)
    const shortest = Math.max(0, ...matching.filter(({ peer }) => peer === null).map(({ prefix }) => prefix.length))
    const peers = matching.filter(({ prefix, peer }) => prefix.length >= shortest && peer !== null && peer <= 3)
    expect(found).toEqual(new Set(peers.map(({ peer }) => peer)))
  })
  fc.assert(property, { numRuns: rounds(500) })
})

test('the longest prefix decides whether a destination is admitted, and the later of two equal ones', () => {
  const rows = fc.array(fc.record({ prefix: prefixes, isAdmitted: fc.boolean() }), { maxLength: 12 })
  const property = fc.property(rows, addresses, (destinations, address) => {
    const table = new ForwardingTable(encodeForwardingTable([], 1, undefined, { ...NO_ADDITIONS, destinations }))
    const deciding = around(destinations, address).sort((a, b) => a.prefix.length - b.prefix.length)
    expect(table.admissions.admitsDestination(...inMemory(address))).toBe(deciding.at(-1)?.isAdmitted ?? false)
  })
  fc.assert(property, { numRuns: rounds(500) })
})

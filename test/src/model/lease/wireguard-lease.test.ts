// The leases of `wireguard` that a node uses, and those that it leaves out.
import { expect, test } from 'vitest'
import { ZERO_KEY } from '../../../../src/config/backends/wireguard.ts'
import type { Lease } from '../../../../src/model/lease/lease.ts'
import { selectPeers } from '../../../../src/model/lease/peer-selection.ts'
import { wireguardDataOf } from '../../../../src/model/lease/wireguard-lease.ts'
import { POD_NETWORKS } from '../../../support/host/peer-lease.ts'
import { keyOf, wireguardLease } from '../../../support/host/wireguard-leases.ts'

const OWN = wireguardLease(1)
const reasonsFor = (lease: Lease, own = OWN) =>
  selectPeers([own, lease], own, POD_NETWORKS).leftOut.map(({ reason }) => reason)

test.each([
  [{ publickey: keyOf(2), PORT: 7000 }, 7000],
  [{ PublicKey: keyOf(2) }, null],
  [{ PublicKey: keyOf(2), Port: 0 }, null],
])("%j is read by Go's rules", (backendData, port) => {
  const lease = wireguardLease(2, { backendData })
  expect([wireguardDataOf(lease, 'ipv4'), reasonsFor(lease)]).toEqual([{ publicKey: keyOf(2), port }, []])
})

test.each<[unknown, string]>([
  [undefined, 'undecodable-data'],
  [{ PublicKey: ZERO_KEY }, 'undecodable-data'],
  [{ PublicKey: keyOf(2).slice(1) }, 'undecodable-data'],
  [{ PublicKey: `${keyOf(2)}\nEndpoint = x` }, 'undecodable-data'],
  [{ PublicKey: keyOf(2), Port: '7000' }, 'undecodable-data'],
  [{ PublicKey: keyOf(2), Port: 65536 }, 'undecodable-data'],
  [{ PublicKey: keyOf(1) }, 'own-key'],
  // The last character has two spare bits.
  [{ PublicKey: keyOf(1).replace(/E=$/, 'F=') }, 'own-key'],
])('a lease with %j is left out as %s', (backendData, reason) => {
  expect(reasonsFor(wireguardLease(2, { backendData }))).toEqual([reason])
})

test('a lease with the address of this node is a peer only where the store names the nodes', () => {
  const behindSameNat = wireguardLease(2, { publicIp: OWN.attributes.publicIp })
  expect(reasonsFor(behindSameNat)).toEqual(['own-address'])
  expect(reasonsFor({ ...behindSameNat, nodeName: 'b' }, { ...OWN, nodeName: 'a' })).toEqual([])
})

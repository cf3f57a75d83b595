// When a node may change to a new store, and what it tells the first host.

import { expect, test } from 'vitest'
import { inOneLine } from '../../../../src/base/errors.ts'
import { identityOf, type Lease } from '../../../../src/model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { planStoreChange } from '../../../../src/setup/recovery/change-plan.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { alteredLease, hostLease, peerLease, prefixes } from '../../../support/host/peer-lease.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'

const config = (Backend: object, Network = '10.244.0.0/16') => JSON.stringify({ Network, Backend })
const VXLAN = config({ Type: 'vxlan' })
const WIREGUARD = config({ Type: 'wireguard' })
const withPsk = (number: number) => config({ Type: 'wireguard', PSK: keyOf(number) })
const vacant = (subnet: string) => alteredLease(hostLease(9, subnet), VACANT_ATTRIBUTES)

/** Host 1 with the MAC of its lost disk. */
const LOST = peerLease('10.244.1.0/24', '192.0.2.1', '0a:00:00:00:01:01')

/** Host 2 remembers the hosts 1 and 3. The first of `leases` is that of the new first host. */
function plan({ before = VXLAN, now = VXLAN, leases = [hostLease(1)] as Lease[], invited = '', wasFirst = false }) {
  const own = hostLease(2)
  const nodes = leases.map((lease) => ({ lease, name: null, record: null, admitted: null }))
  return planStoreChange(
    {
      config: before,
      own,
      ownAddresses: [identityOf(own.attributes)],
      peers: [LOST, hostLease(3)],
      first: LOST,
      wasFirst,
    },
    { config: now, nodes, first: nodes[0]!, invitee: invited ? { name: 'db1', subnet: prefixes(invited)[0] } : null },
  )
}

const ELSEWHERE = { now: config({ Type: 'vxlan' }, '10.9.0.0/16'), leases: [hostLease(1, '10.9.1.0/24')] }

test.each([
  ['none of the nodes of its own store', { wasFirst: true, leases: [hostLease(4)] }, /runs the store of other nodes/],
  ['no encryption', { before: WIREGUARD }, /encrypts.*`flannelette network set Backend.Type=wireguard`/],
  ['no PSK', { before: withPsk(1), now: WIREGUARD }, /has a PSK.* \| flannelette network set Backend.PSK=-`/],
  [
    'a smaller network',
    { now: config({ Type: 'vxlan' }, '10.244.4.0/22'), leases: [hostLease(5)] },
    /set Network=10.244.0.0\/16`/,
  ],
  ['another network', ELSEWHERE, /leave --delete-store && flannelette init --network 10.244.0.0\/16`/],
  [
    'another network in use',
    { ...ELSEWHERE, leases: [...ELSEWHERE.leases, hostLease(4, '10.9.4.0/24')] },
    /other nodes.*`flannelette leave`/,
  ],
  [
    'its subnet on the first host',
    { leases: [hostLease(1, '10.244.2.0/24')] },
    /init --same-host --subnet 10.244.1.0\/24`/,
  ],
  [
    'its subnet on another node',
    { leases: [hostLease(1), hostLease(4, '10.244.2.0/24')] },
    /192.0.2.4.* has the subnet of this node/,
  ],
  [
    'its subnet reserved for another host',
    { leases: [hostLease(1), vacant('10.244.2.0/24')] },
    /has the subnet of this node/,
  ],
])('a node refuses a store with %s', async (_name, situation, remedy) => {
  const refusal = await Promise.resolve(situation).then(plan).catch(inOneLine)
  expect(refusal).toMatch(remedy)
  expect(refusal).not.toContain(keyOf(1))
})

test('only the first node that changes brings its peers along', () => {
  expect(plan({})).toEqual({ peers: [hostLease(3)], warnings: [] })
  expect(plan({ leases: [hostLease(1), hostLease(2), hostLease(4)] }).peers).toEqual([])
})

test.each(['10.244.2.0/24', '10.244.8.0/24'])('a node changes with an invitation for %s as with a token', (invited) => {
  expect(plan({ leases: [hostLease(1), vacant(invited)], invited })).toEqual({ peers: [hostLease(3)], warnings: [] })
})

test.each([
  ['the subnet of the first host', { leases: [hostLease(1, '10.244.7.0/24')] }, ['--subnet 10.244.1.0/24']],
  ['a key that is missing', { before: config({ Type: 'vxlan', MTU: 1400 }) }, ['network set Backend.MTU=1400']],
  ['another PSK', { before: withPsk(1), now: withPsk(2) }, ['different PSK']],
  ['nothing that would end encryption', { now: WIREGUARD }, []],
  ['nothing that would remove a PSK', { before: WIREGUARD, now: withPsk(1) }, []],
])('the warnings name %s', (_name, situation, parts) => {
  expect(plan(situation).warnings).toEqual(parts.map(remedyMatching))
})

test.each([
  ['a store on a surviving node', { leases: [hostLease(3)] }],
  ['the store that has replaced its own', { wasFirst: true }],
])('a node brings neither a removed host nor its config to %s', (_name, situation) => {
  expect(plan({ ...situation, before: config({ Type: 'vxlan', MTU: 1400 }) })).toEqual({ peers: [], warnings: [] })
})

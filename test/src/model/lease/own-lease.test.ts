// The states of the own lease, and what a lease that stands at the own key means.
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { makeLease } from '../../../../src/model/lease/flannel-json.ts'
import { type Lease, leaseKey } from '../../../../src/model/lease/lease.ts'
import {
  evaluateOwnKey,
  leaseState,
  nextState,
  type OwnLease,
  type OwnLeaseEvent,
} from '../../../../src/model/lease/own-lease.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { alteredLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'

const OWN: Lease = { ...peerLease('10.244.1.0/24', '192.0.2.1', '02:00:00:00:00:01'), expiresAtMs: 1000, revision: 5 }
const MOVED = { ...OWN.attributes, publicIp: 0xc0000209 }
const OTHER = peerLease('10.244.1.0/24', '192.0.2.7', '02:00:00:00:00:07').attributes
const otherMac = { ...OWN.attributes, backendData: { VNI: 1, VtepMAC: '02:00:00:00:00:99' } }

type Claimed = Exclude<OwnLease, { kind: 'lost' }>

const HELD: Claimed = { kind: 'held', lease: OWN, renewAtMs: 600, expiresAtMs: 1000, unanswered: null }
const RENEWAL = { renewal: true, attributes: null }
const MOVE = { renewal: false, attributes: MOVED }
const BOTH = { renewal: true, attributes: MOVED }
const FAILED = { kind: 'renewal-failed', unanswered: RENEWAL } as const
const lost = new FlanneletteError('lease-conflict', 'gone')

describe('transitions', () => {
  const failedAt = (atMs: number): OwnLeaseEvent => ({ type: 'call-failed', atMs })
  const sent = (what: typeof RENEWAL | typeof MOVE): OwnLeaseEvent => ({ type: 'write-sent', ...what })

  test.each<[string, Partial<Claimed>, OwnLeaseEvent, Partial<Claimed>]>([
    ['a renewal that is sent changes no state', {}, sent(RENEWAL), { kind: 'held', unanswered: RENEWAL }],
    ['a renewal that failed', { unanswered: RENEWAL }, failedAt(700), FAILED],
    ['and fails again', FAILED, failedAt(730), { kind: 'renewal-failed' }],
    ['and fails after the lifetime', FAILED, failedAt(1000), { kind: 'expired' }],
    ['another call that failed', {}, failedAt(300), { kind: 'held', unanswered: null }],
    ['a failed move is not a renewal', { unanswered: MOVE }, failedAt(300), { kind: 'held', unanswered: MOVE }],
    ['any call that failed after the lifetime', {}, failedAt(1001), { kind: 'expired' }],
    ['a failure while unconfirmed', { kind: 'unconfirmed' }, failedAt(1001), { kind: 'unconfirmed' }],
    ['expired is not left by a failure', { kind: 'expired' }, failedAt(1100), { kind: 'expired' }],
    ['a renewal after a move without an answer', { unanswered: MOVE }, sent(RENEWAL), { unanswered: BOTH }],
    ['a move after a renewal without an answer', { unanswered: RENEWAL }, sent(MOVE), { unanswered: BOTH }],
    ['an own key that must be written now', {}, { type: 'renewal-due', atMs: 300 }, { kind: 'held', renewAtMs: 300 }],
    ['the same when a renewal is overdue', {}, { type: 'renewal-due', atMs: 700 }, { renewAtMs: 600 }],
  ])('%s', (_, before, event, after) => {
    const own: OwnLease = { ...HELD, ...before }
    expect(nextState(own, event)).toEqual({ ...own, ...after })
  })

  test.each(['unconfirmed', 'held', 'renewal-failed', 'expired'] as const)('confirmed by the store when %s', (kind) => {
    const lease = { ...OWN, revision: 6, expiresAtMs: 2000 }
    const own: OwnLease = { ...HELD, kind, unanswered: BOTH }
    const event: OwnLeaseEvent = { type: 'confirmed', lease, renewAtMs: 1600, expiresAtMs: 2000 }
    expect(nextState(own, event)).toEqual({ kind: 'held', lease, renewAtMs: 1600, expiresAtMs: 2000, unanswered: null })
  })

  test('lost is final', () => {
    const gone = nextState(HELD, { type: 'lost', error: lost })
    expect(gone).toEqual({ kind: 'lost', lease: OWN, renewAtMs: 600, expiresAtMs: 1000, error: lost })
    const events: OwnLeaseEvent[] = [
      failedAt(2000),
      sent(RENEWAL),
      { type: 'renewal-due', atMs: 0 },
      { type: 'confirmed', lease: OWN, renewAtMs: 1, expiresAtMs: 2 },
      { type: 'lost', error: new FlanneletteError('lease-conflict', 'again') },
    ]
    for (const event of events) expect(nextState(gone, event)).toBe(gone)
  })
})

test.each<[OwnLease['kind'], number, string]>([
  ['held', 999, 'held'],
  ['held', 1000, 'suspect'],
  ['unconfirmed', 0, 'suspect'],
  ['renewal-failed', 700, 'suspect'],
  ['expired', 1100, 'suspect'],
  ['lost', 0, 'lost'],
])('%s at %i ms is %s for the operator', (kind, nowMs, state) => {
  const own: OwnLease =
    kind === 'lost' ? nextState(HELD, { type: 'lost', error: lost }) : ({ ...HELD, kind } satisfies Claimed)
  expect(leaseState(own, nowMs)).toBe(state)
})

describe('a lease at the own key', () => {
  type Seen = Partial<Pick<Lease, 'revision' | 'expiresAtMs' | 'attributes'>> & { readonly ipv6Subnet?: string }
  const verdict = (
    { ipv6Subnet, attributes = {} as Lease['attributes'], ...more }: Seen,
    own: Partial<Claimed> = {},
  ) => {
    const subnets = ['10.244.1.0/24', ...(ipv6Subnet === undefined ? [] : [ipv6Subnet])]
    const seen = alteredLease(withSubnets(OWN, ...subnets), attributes)
    const found = evaluateOwnKey({ ...seen, ...more }, { ...HELD, ...own })
    return found instanceof FlanneletteError ? found.message : found
  }

  test.each<[string, 'same' | 'ours', Seen, Partial<Claimed>]>([
    ['as it was written', 'same', {}, {}],
    ['as it was written, after a renewal that failed', 'same', {}, FAILED],
    ['as it was written, not confirmed yet', 'ours', {}, { kind: 'unconfirmed' }],
    ['as it was written, after its lifetime', 'ours', {}, { kind: 'expired', unanswered: RENEWAL }],
    ['of an earlier revision, from a backup of the store', 'ours', { revision: 3 }, {}],
    ['of a later one, after a write without an answer', 'ours', { revision: 9 }, { unanswered: RENEWAL }],
    ['of a later one, while unconfirmed', 'ours', { revision: 9 }, { kind: 'unconfirmed' }],
    ['with what a move has tried to write', 'ours', { revision: 9, attributes: MOVED }, { unanswered: MOVE }],
    ['made a reservation', 'ours', { revision: 9, expiresAtMs: null }, {}],
  ])('%s is %s', (_, expected, seen, own) => {
    expect(verdict(seen, own)).toBe(expected)
  })

  test('of a later revision that this daemon did not write is a loss', () => {
    expect(verdict({ revision: 9 })).toMatch(/second daemon here, uses our public address/)
  })

  test.each<[string, Seen, RegExp]>([
    ['with our address and another MAC', { attributes: otherMac }, /uses our public address 192\.0\.2\.1/],
    ['with another IPv6 subnet', { ipv6Subnet: 'fd00::/64' }, /uses our public address/],
    ['of another node', { attributes: OTHER }, /owner changed\): it belongs to 192\.0\.2\.7 \(revision 9\)/],
  ])('%s is a loss, also after a write without an answer', (_, seen, message) => {
    expect(verdict({ ...seen, revision: 9 }, { unanswered: RENEWAL })).toMatch(message)
  })
})

test('an invited host writes its lease again over the vacant one of a restored store, and another node does not', () => {
  const vacant = makeLease(leaseKey(OWN), VACANT_ATTRIBUTES, null, 2)
  expect(evaluateOwnKey(vacant, { ...HELD, lease: { ...OWN, expiresAtMs: null } })).toBe('outdated')
  expect(evaluateOwnKey(vacant, HELD)).toBeInstanceOf(FlanneletteError)
})

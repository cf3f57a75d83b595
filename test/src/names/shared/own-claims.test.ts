// When a host takes a name.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { type KnownPeer, OwnClaims } from '../../../../src/names/shared/own-claims.ts'

const claimsOf = (own: OwnClaims) => own.claims(() => [])
const holds = (own: OwnClaims) => claimsOf(own).get('db')?.isHeld === true
const peerWith = (claims = new Map(), responds: boolean | null = null, askedAtMs = -1): KnownPeer => ({
  list: { version: 'a', claims, owners: new Map() },
  responds,
  askedAtMs,
  confirmedAtMs: -1,
})

test('two hosts that reach each other never hold a name at once, in any order of events', () => {
  const host = fc.nat(2)
  const event = fc.tuple(fc.constantFrom('create', 'remove', 'ask', 'ask', 'ask', 'ask'), host, host)
  let takes = 0
  fc.assert(
    fc.property(fc.array(event, { minLength: 30, maxLength: 200 }), (events) => {
      const hosts = [0, 1, 2].map(() => ({ own: new OwnClaims(new Map(), 0), peers: [0, 1, 2].map(() => peerWith()) }))
      for (const [nowMs, [kind, index, other]] of events.entries()) {
        const { own, peers } = hosts[index]!
        if (kind === 'ask') peers[other] = peerWith(claimsOf(hosts[other]!.own), true, nowMs)
        else own.set(new Set(kind === 'create' ? ['db'] : []), nowMs)
        own.takeFreeNames(peers.toSpliced(index, 1), nowMs)
        const holders = hosts.filter((each) => holds(each.own)).length
        if (holders > 1) return false
        takes += holders
      }
      return true
    }),
    { numRuns: 2000 },
  )
  expect(takes).toBeGreaterThan(0)
})

test('beside a silent peer, a host waits until the others have read its claim, but not for ever', () => {
  const silent = peerWith(new Map(), false)
  const slow = peerWith(new Map(), true, 5)
  const holdsAfter = (peer: KnownPeer, nowMs: number) => {
    const own = new OwnClaims(new Map(), 0)
    own.set(new Set(['db']), 0)
    own.takeFreeNames([silent, peer], nowMs)
    return holds(own)
  }
  expect(holdsAfter(slow, 29_999)).toBe(false)
  expect(holdsAfter({ ...slow, confirmedAtMs: 5 }, 1000)).toBe(true)
  expect(holdsAfter(slow, 30_000)).toBe(true)
})

test('a silent peer has a second to respond', () => {
  const own = new OwnClaims(new Map(), 0)
  own.set(new Set(['db']), 0)
  expect([own.takeFreeNames([peerWith(new Map(), false)], 999), holds(own)]).toEqual([true, false])
  expect([own.takeFreeNames([peerWith(new Map(), false)], 1000), holds(own)]).toEqual([false, true])
})

test('a host that was removed does not take a name back from its successor', () => {
  const held = new Map([['db', { isHeld: true, addresses: [] }]])
  const own = new OwnClaims(held, 0)
  expect(holds(own)).toBe(true)
  own.release(5)
  own.takeFreeNames([peerWith(held, true, 6)], 7)
  expect(claimsOf(own).get('db')).toMatchObject({ isHeld: false })
})

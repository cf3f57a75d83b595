// Whose place a host takes that asks for a login, and under which name.
import { describe, expect, test } from 'vitest'
import { isHostName } from '../../../../src/base/host-name.ts'
import { parseNetworkConfig } from '../../../../src/config/network-config.ts'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { type Credential, planPlacement } from '../../../../src/setup/admission/placement.ts'
import { newHostRecord } from '../../../../src/setup/logins/host-record.ts'
import type { Applicant } from '../../../../src/setup/logins/login-request.ts'
import { type Admission, isOwnNode, type ListedNode } from '../../../../src/setup/node-list.ts'
import { alteredLease, hostLease, prefixes } from '../../../support/host/peer-lease.ts'

function nodeOf(host: number, name: string, admitted: Admission): ListedNode {
  const isUnused = admitted === 'invitation-unused'
  const lease = alteredLease(hostLease(host), isUnused ? VACANT_ATTRIBUTES : {})
  const key = isUnused ? null : `key of ${name}`
  const record = newHostRecord({ name, subnets: leaseKey(lease), nonce: 'n', key, isUnnamed: admitted === 'token' })
  return { lease, name, admitted, record }
}

const WEB = nodeOf(1, 'web', 'token')
const DB = nodeOf(2, 'db', 'invitation')
const GUEST = nodeOf(3, 'guest', 'invitation-unused')
/** A host of an earlier store, which has yet to join. */
const OLD = { ...nodeOf(4, 'old', 'token'), record: null }

const TOKEN: Credential = { kind: 'token', id: '1f', invitee: null, firstKey: null }
const ROOT: Credential = { kind: 'root' }
const invitationOf = ({ record }: ListedNode): Credential => ({ ...TOKEN, id: '2f', invitee: record })

const wanting = ({ lease }: ListedNode) => ({ subnets: leaseKey(lease) })
const replacing = (node: ListedNode) => ({ ...wanting(node), replaces: true })
const being = ({ record }: ListedNode) => ({ key: record!.key! })

function plan(credential: Credential, applicant: Partial<Applicant> = {}, nodes = [WEB, DB, GUEST, OLD]) {
  const config = parseNetworkConfig('{"Network":"10.244.0.0/16"}')
  const asked = { name: 'new', key: 'new key', subnets: [], replaces: false, ...applicant }
  return planPlacement(asked, credential, { nodes, config })
}

const NEWCOMER = { place: null, abandoned: [], name: 'new', isUnnamed: true, displaces: false }
const refused = (reason: string) => expect.objectContaining({ reason })

describe('with a token', () => {
  test('a new host gets a free subnet under its own name', () => {
    expect(plan(TOKEN)).toEqual(NEWCOMER)
  })

  test.each([WEB, DB, GUEST, OLD])('a host that only prefers the subnet of $name gets another', (node) => {
    expect(plan(TOKEN, wanting(node))).toEqual(NEWCOMER)
  })

  test('a repetition keeps place and name, also if the host has been renamed', () => {
    expect(plan(TOKEN, being(WEB))).toEqual({ ...NEWCOMER, place: WEB, name: 'web' })
    expect(plan(TOKEN, being(DB))).toEqual({ ...NEWCOMER, place: DB, name: 'db', isUnnamed: false })
  })

  test('a host that moves to a free subnet gives up its record', () => {
    const moved = plan(TOKEN, { ...being(WEB), name: 'web', subnets: prefixes('10.244.9.0/24') })
    expect(moved).toEqual({ ...NEWCOMER, abandoned: [WEB], name: 'web' })
  })

  test.each(['10.9.0.0/24', '10.244.2.0/25', '10.244.2.0/24'])('a host stays if it cannot have %s', (subnet) => {
    expect(plan(TOKEN, { ...being(WEB), subnets: prefixes(subnet) })).toMatchObject({ place: WEB, abandoned: [] })
  })

  test.each([WEB, OLD])('--same-host displaces $name', (node) => {
    expect(plan(TOKEN, replacing(node))).toEqual({ ...NEWCOMER, place: node, displaces: true })
  })

  test.each([DB, GUEST])('--same-host does not displace $name, which is invited', (node) => {
    expect(() => plan(TOKEN, replacing(node))).toThrow(refused('invited'))
  })
})

describe('with an invitation', () => {
  const named = (name: string) => ({ ...NEWCOMER, name, isUnnamed: false })

  test('a host gets the reserved subnet and the name', () => {
    expect(plan(invitationOf(GUEST))).toEqual({ ...named('guest'), place: GUEST })
  })

  test('a host keeps a free subnet that it has, and the reservation ends', () => {
    const placement = plan(invitationOf(GUEST), { subnets: prefixes('10.244.9.0/24') })
    expect(placement).toEqual({ ...named('guest'), abandoned: [GUEST] })
  })

  test('a second host needs --same-host, and then displaces the first', () => {
    expect(plan(invitationOf(DB), being(DB))).toEqual({ ...named('db'), place: DB })
    expect(() => plan(invitationOf(DB))).toThrow(refused('not-confirmed'))
    expect(plan(invitationOf(DB), { replaces: true })).toEqual({ ...named('db'), place: DB, displaces: true })
  })

  test.each([false, true])('a second host gets no other subnet (--same-host: %s)', (replaces) => {
    const applicant = { subnets: prefixes('10.244.9.0/24'), replaces }
    expect(() => plan(invitationOf(DB), applicant)).toThrow(refused('not-confirmed'))
  })

  test('a host displaces only a node that has no login of its own', () => {
    const placement = plan(invitationOf(GUEST), replacing(OLD))
    expect(placement).toEqual({ ...named('guest'), place: OLD, abandoned: [GUEST], displaces: true })
    for (const node of [WEB, DB]) expect(() => plan(invitationOf(GUEST), replacing(node))).toThrow(refused('invited'))
  })
})

test('the first host may displace an invited host, whose name stays', () => {
  expect(plan(ROOT, replacing(DB))).toEqual({ ...NEWCOMER, place: DB, name: 'db', isUnnamed: false, displaces: true })
  expect(plan(ROOT, wanting(DB))).toEqual(NEWCOMER)
})

test('no token displaces the node of the first host, whether its daemon has started or not', () => {
  const firstKey = WEB.record!.key!
  for (const first of [WEB, { ...WEB, lease: alteredLease(WEB.lease, VACANT_ATTRIBUTES) }]) {
    for (const token of [TOKEN, invitationOf(first)]) {
      expect(() => plan({ ...token, firstKey }, replacing(first), [first])).toThrow(refused('first-host'))
    }
  }
  expect(plan({ ...TOKEN, firstKey }, being(WEB)).place).toBe(WEB)
  expect(plan({ ...TOKEN, firstKey }, replacing(OLD)).place).toBe(OLD)
})

test('a host that has taken the subnet of this one is not this host', () => {
  const isOwn = (node: ListedNode, key: string | null) => isOwnNode(node, node.lease, () => key)
  expect([isOwn(WEB, 'key of web'), isOwn(OLD, 'key of web')]).toEqual([true, true])
  expect([isOwn(WEB, 'another key'), isOwn(WEB, null)]).toEqual([false, false])
})

describe('a host that says it was invited', () => {
  const claim = { name: 'old', isNamed: true }
  const awaited = { ...OLD, awaited: { name: 'old' } } as ListedNode

  test('is believed by root, by a new store, and by a store that awaits it', () => {
    const believed = { name: 'old', isUnnamed: false }
    expect(plan(ROOT, claim)).toMatchObject(believed)
    expect(plan(TOKEN, claim, [WEB, GUEST])).toMatchObject(believed)
    expect(plan(TOKEN, { ...claim, ...replacing(awaited) }, [WEB, DB, awaited])).toMatchObject(believed)
  })

  test.each([
    ['a free subnet', {}],
    ['the place of a host with a login', replacing(WEB)],
    ['a wish for the subnet of an awaited host', wanting(awaited)],
  ])('is not believed otherwise: %s', (_, wish) => {
    expect(plan(TOKEN, { ...claim, ...wish }, [WEB, DB, awaited]).isUnnamed).toBe(true)
  })
})

describe('a name that is taken', () => {
  test('gets the lowest free number, whatever its case', () => {
    expect(plan(TOKEN, { name: 'WEB' }).name).toBe('WEB-2')
    expect(plan(TOKEN, { name: 'web' }, [WEB, nodeOf(2, 'web-2', 'token')]).name).toBe('web-3')
  })

  test('passes to the host that replaces its holder', () => {
    expect(plan(TOKEN, { ...replacing(WEB), name: 'web' }).name).toBe('web')
  })

  test.each(['a'.repeat(63), `${'a'.repeat(55)}.example`])('stays a name of a host if it is long: %#', (name) => {
    const numbered = plan(TOKEN, { name }, [nodeOf(1, name, 'token')]).name
    expect([numbered.endsWith('-2'), isHostName(numbered)]).toEqual([true, true])
  })
})

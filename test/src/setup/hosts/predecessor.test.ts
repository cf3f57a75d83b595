// Which of the hosts in a store a new host may be replacing.

import { describe, expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/index.ts'
import { invitedUser } from '../../../../src/config/invited-user.ts'
import {
  compareHosts,
  findPredecessors,
  type KnownHost,
  otherLoginRemedy,
  type PredecessorHost,
  planSuccession,
  type ThisHost,
} from '../../../../src/setup/hosts/predecessor.ts'
import { commandsOfSteps, remedyMatching } from '../../../support/commands/remedy-steps.ts'

const OWN: ThisHost = { name: 'Pi', machine: 'new', addresses: ['192.0.2.1'], subnets: null }

function known(number: number, name: string, address: string, machine = 'old'): KnownHost {
  const subnets = [parsePrefix(`10.244.${number}.0/24`)!] as const
  return { subnets, name, address, machine, lease: null, login: null, invitation: null }
}

const byAddress = known(1, 'db', '192.0.2.1')
const byName = known(2, 'pi', '192.0.2.2')
const namesake = known(3, 'pi', '192.0.2.3')
const byBoth = known(4, 'pi', '192.0.2.1')
const stranger = known(5, 'web', '192.0.2.5')

test('name and address count before the name, and the name before the address', () => {
  expect(findPredecessors(OWN, [byAddress, byName, byBoth])).toMatchObject([byBoth])
  expect(findPredecessors(OWN, [byAddress, byName, namesake])).toMatchObject([byName, namesake])
  expect(findPredecessors(OWN, [stranger, byAddress])).toMatchObject([byAddress])
  expect(findPredecessors(OWN, [stranger])).toEqual([])
})

test('a host returns to its own earlier subnet only while it has none', () => {
  const present = known(6, 'pi', '192.0.2.1', 'new')
  const earlier = known(7, 'pi', '192.0.2.1', 'new')
  expect(findPredecessors(OWN, [earlier])).toMatchObject([earlier])
  expect(findPredecessors({ ...OWN, subnets: present.subnets }, [present, earlier])).toEqual([])
})

test('a disk on other hardware follows the host whose lease it has', () => {
  expect(findPredecessors({ ...OWN, subnets: namesake.subnets }, [byBoth, namesake])).toMatchObject([namesake])
})

test('the subnet of a login needs that login, which gets no other subnet', () => {
  const withLogin = { ...byName, login: 'pi' }
  const user = invitedUser({ name: 'pi', subnet: parsePrefix('10.244.2.0/24')! })
  const commandsFor = (host: KnownHost, username: string) => commandsOfSteps(otherLoginRemedy(host, username))
  expect(otherLoginRemedy(byName, 'node')).toBeNull()
  expect(otherLoginRemedy(withLogin, user)).toBeNull()
  expect(commandsFor(withLogin, 'node')).toEqual(['flannelette token'])
  expect(commandsFor({ ...withLogin, invitation: 'pi' }, 'node')).toEqual(['flannelette invite pi'])
  expect(commandsFor(namesake, user)).toEqual(['flannelette token'])
})

describe('the plan of a succession', () => {
  type Request = Parameters<typeof planSuccession>[2]
  const candidate = (host: KnownHost, own = OWN): PredecessorHost => ({ ...host, evidence: compareHosts(own, host) })
  const one = candidate(byName)
  const other = candidate(namesake)
  const original = candidate(byName, { ...OWN, subnets: byName.subnets })
  const NEW: Request = { isSameHost: false, hasSubnet: false, namesSubnets: false }
  const SAME: Request = { ...NEW, isSameHost: true }
  const REPEATED: Request = { ...SAME, hasSubnet: true }

  test.for<[string, PredecessorHost | undefined, PredecessorHost[], Request, object]>([
    ['takes the only stopped host', one, [other], SAME, { predecessor: other }],
    ['names that host without --same-host too', one, [one], NEW, { predecessor: one }],
    ['notes several stopped hosts', one, [one, other], NEW, { note: remedyMatching('several hosts') }],
    ['ignores a running host', one, [], NEW, {}],
    [
      'warns of --same-host without a candidate',
      undefined,
      [],
      SAME,
      { warning: expect.stringContaining('no effect') },
    ],
    ['does not warn in a repetition', undefined, [], REPEATED, {}],
    ['lets a repetition pass a running namesake', one, [], REPEATED, { note: expect.stringContaining('keeps its') }],
  ])('%s', ([, best, stopped, request, plan]) => {
    expect(planSuccession(best, stopped, request)).toEqual(plan)
  })

  test.for<[string, PredecessorHost, PredecessorHost[], Request, string]>([
    ['several stopped hosts', one, [one, other], SAME, 'several hosts'],
    ['a running host', one, [], SAME, 'still runs'],
    ['the running original of this disk', original, [], REPEATED, 'still runs'],
    ['the running holder of --subnet', one, [], { ...REPEATED, namesSubnets: true }, 'still runs'],
  ])('refuses --same-host for %s', ([, best, stopped, request, message]) => {
    expect(() => planSuccession(best, stopped, request)).toThrow(message)
  })
})

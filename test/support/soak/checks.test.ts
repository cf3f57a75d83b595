// Each check of the soak passes a sound network, and finds the fault that it is there for.
import { describe, expect, test } from 'vitest'
import {
  GrowthCheck,
  type HostView,
  healthProblems,
  holderProblems,
  type Observation,
  type Problem,
  settlingProblems,
} from './checks.ts'

const subnetOf = (number: number) => `10.77.${number}.0/24`
const WAITING = { state: 'starting', subnet: null, isReady: false, reachesStore: true, conditions: [] } as const
const DAEMON = { pid: 7, name: 'node', memoryMib: 60, descriptors: 30 }

function readyWith(subnet: string) {
  return { state: 'ready', subnet, isReady: true, reachesStore: true, conditions: [] } as const
}

/** Hosts 1 to 4 are ready and host 5 waits, but for the changes to one host. */
function observed(changed = 0, changes: Partial<HostView> = {}): Observation {
  const hosts = [1, 2, 3, 4, 5].map((number): HostView => {
    const subnet = number === 5 ? null : subnetOf(number)
    return {
      name: `host${number}`,
      address: `192.0.2.${number}`,
      isCutOff: false,
      subnet,
      says: subnet === null ? WAITING : readyWith(subnet),
      unreached: [],
      processes: [{ ...DAEMON, pid: number }],
      ...(number === changed ? changes : {}),
    }
  })
  return { hosts, leases: new Map([1, 2, 3, 4].map((number) => [subnetOf(number), `192.0.2.${number}`])) }
}

const texts = (problems: readonly Problem[]) => problems.map(({ text }) => text)

test.each([holderProblems, healthProblems, settlingProblems])('a sound network passes %o', (check) => {
  expect(check(observed())).toEqual([])
})

describe('a second holder of a subnet', () => {
  const subnet = subnetOf(2)
  const saysSo = { ...readyWith(subnet), state: 'degraded', reachesStore: false, isReady: false } as const

  test.each<[string, Partial<HostView>]>([
    ['waits, and keeps the subnet in subnet.env', { subnet }],
    ['has the lease in its status alone', { says: readyWith(subnet) }],
    ['is cut off and does not say so', { subnet, isCutOff: true, says: readyWith(subnet) }],
    ['says that it is cut off and is not', { subnet, says: saysSo }],
  ])('is found if it %s', (_, changes) => {
    expect(texts(holderProblems(observed(5, changes)))).toEqual(['host2 and host5 hold 10.77.2.0/24'])
  })

  test('is allowed if it is cut off and says so', () => {
    expect(holderProblems(observed(5, { subnet, isCutOff: true, says: saysSo }))).toEqual([])
  })
})

test.each<[string, Partial<HostView>]>([
  ['its pod does not reach host3', { unreached: ['host3'] }],
  ['its subnet.env does not name 10.77.2.0/24', { subnet: null }],
  ['the store lacks its lease 10.77.2.0/24', { address: '192.0.2.99' }],
  ['it is cut off from the store', { isCutOff: true }],
])('a host that says it is ready is not believed if %s', (fault, changes) => {
  expect(texts(healthProblems(observed(2, changes)))).toEqual([`host2 is ready, but ${fault}`])
})

test('a network has not settled while a subnet is unused, or a daemon is silent', () => {
  const unused = observed(4, { subnet: null, says: WAITING })
  expect(texts(settlingProblems(unused))).toEqual(['host4 is not ready', 'host5 is not ready'])
  expect(texts(settlingProblems(observed(5, { says: null })))).toEqual(['host5 is not ready'])
})

test('growth is measured from the first round, so that a slow leak adds up', () => {
  const check = new GrowthCheck()
  const after = (rounds: number) =>
    observed(1, { processes: [{ ...DAEMON, memoryMib: 60 + 10 * rounds, descriptors: 30 + 2 * rounds }] })
  for (let rounds = 0; rounds < 5; rounds++) {
    expect(check.problems(after(rounds))).toEqual([])
    check.remember(after(rounds))
  }
  expect(texts(check.problems(after(5)))).toEqual([
    'node on host1 has grown in memoryMib',
    'node on host1 has grown in descriptors',
  ])
})

test('processes that pile up on a host are found', () => {
  const processes = Array.from({ length: 9 }, (_, pid) => ({ ...DAEMON, pid }))
  expect(texts(new GrowthCheck().problems(observed(3, { processes })))).toEqual(['host3 has too many processes'])
})

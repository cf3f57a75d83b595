// The kinds of forwarding as rows of one table: a lab, the address family of the pods, the peer, and what must hold for
// this kind besides what must hold for all. `npm test` has the short rows, test/long the others; a new backend is a
// row.

import { describe, expect, test } from 'vitest'
import { FAMILY_NAMES, IP_VERSIONS, type IpFamily } from '../../../src/base/ip-family.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import {
  BOTH_DIRECTIONS,
  countersOf,
  eventually,
  expectCleanCounters,
  expectPodsReachEachOther,
  labUnderTest,
} from '../lab/lab-under-test.ts'
import { expectFewLostSegments } from '../lab/lossless.ts'
import { expectTransfer } from '../lab/transfer.ts'
import { expectKernelEntries, expectOnUnderlay, type ForwardingCheck } from './forwarding-checks.ts'

export interface ForwardingCase {
  /** Short: a part of the lab's name. */
  readonly name: string
  readonly lab: Partial<LabOptions>
  /** Of the pods' addresses. */
  readonly family: IpFamily
  /** `kernel`: host1 has the userspace dataplane and host2 the kernel's; else both have the userspace dataplane. */
  readonly peer: 'userspace' | 'kernel'
  /** False where neither host has an engine that forwards packets. */
  readonly engine?: boolean
  readonly checks: Readonly<Record<string, ForwardingCheck>>
}

const VXLAN = { 'sends VXLAN frames, byte for byte as flannel’s kernel does': expectOnUnderlay('vxlan') }
const OVER_IPV6 = {
  'sends VXLAN frames over IPv6, byte for byte as flannel’s kernel does': expectOnUnderlay('vxlan', 'ipv6'),
}
const UDP = { 'sends the packets of pods in UDP, and nothing else': expectOnUnderlay('udp') }
const PLAIN = { 'sends the packets of pods as they are': expectOnUnderlay('none') }
const PLAIN_IPV6 = { 'sends the packets of pods as they are': expectOnUnderlay('none', 'ipv6') }
const ENTRIES = { 'has neighbours, FDB and routes in the kernel as flannel has them': expectKernelEntries }

export const FORWARDING_CASES: readonly ForwardingCase[] = [
  { name: 'vxlan', lab: {}, family: 'ipv4', peer: 'userspace', checks: VXLAN },
  { name: 'vxlan', lab: {}, family: 'ipv4', peer: 'kernel', checks: { ...VXLAN, ...ENTRIES } },
  { name: 'over4', lab: { ipv6: true }, family: 'ipv6', peer: 'userspace', checks: VXLAN },
  { name: 'over4', lab: { ipv6: true }, family: 'ipv6', peer: 'kernel', checks: { ...VXLAN, ...ENTRIES } },
  { name: 'dual', lab: { family: 'dual' }, family: 'ipv4', peer: 'kernel', checks: { ...VXLAN, ...ENTRIES } },
  { name: 'dual', lab: { family: 'dual' }, family: 'ipv6', peer: 'userspace', checks: OVER_IPV6 },
  { name: 'dual', lab: { family: 'dual' }, family: 'ipv6', peer: 'kernel', checks: { ...OVER_IPV6, ...ENTRIES } },
  { name: 'ipv6', lab: { family: 'ipv6' }, family: 'ipv6', peer: 'userspace', checks: OVER_IPV6 },
  { name: 'ipv6', lab: { family: 'ipv6' }, family: 'ipv6', peer: 'kernel', checks: { ...OVER_IPV6, ...ENTRIES } },
  { name: 'auto', lab: { auto: ['host2'] }, family: 'ipv4', peer: 'kernel', checks: { ...VXLAN, ...ENTRIES } },
  { name: 'udp', lab: { backend: 'udp' }, family: 'ipv4', peer: 'userspace', checks: UDP },
  { name: 'hostgw', lab: { backend: 'host-gw' }, family: 'ipv4', peer: 'userspace', engine: false, checks: PLAIN },
  {
    name: 'hostgw',
    lab: { backend: 'host-gw', family: 'dual' },
    family: 'ipv6',
    peer: 'userspace',
    engine: false,
    checks: PLAIN_IPV6,
  },
  { name: 'direct', lab: { directRouting: true }, family: 'ipv4', peer: 'userspace', checks: PLAIN },
  { name: 'direct', lab: { directRouting: true }, family: 'ipv4', peer: 'kernel', checks: PLAIN },
  { name: 'direct', lab: { directRouting: true, family: 'dual' }, family: 'ipv6', peer: 'kernel', checks: PLAIN_IPV6 },
]

/** Returns whether `npm test` has this row. */
export function isShortCase({ name, family, peer }: ForwardingCase): boolean {
  return name === 'udp' || (name === 'dual' && family === 'ipv6' && peer === 'kernel')
}

const PINGS = 10

export function describeForwarding({ name, lab: options, family, peer, checks, engine = true }: ForwardingCase): void {
  describe(`${name}, ${FAMILY_NAMES[family]} inside, from a userspace to a ${peer} node`, () => {
    const kernel = peer === 'kernel' && options.auto === undefined ? ['host2'] : []
    // Frames as they are on a wire: segmented and with complete checksums.
    const common = {
      name: `fwd${name}${IP_VERSIONS[family]}${peer[0]}`,
      hosts: 2,
      pods: 1,
      underlay: 'wire',
      kernel,
    } as const
    const lab = labUnderTest({ ...common, ...options })

    test('answers every ping', () => expectPodsReachEachOther(lab(), PINGS, family))

    test.each(BOTH_DIRECTIONS)(
      'transfers 1 MiB unharmed from %s to %s, and TCP with few retransmissions',
      async (from, to) => {
        await expectTransfer(lab().endpoint(from), lab().endpoint(to, family), 1)
        await expectFewLostSegments(lab().endpoint(from), lab().endpoint(to, family))
      },
    )

    for (const [sentence, check] of Object.entries(checks)) {
      const tags = check === expectKernelEntries ? [] : ['capture']
      test(sentence, { tags }, () => check(lab(), family))
    }

    if (engine) test('loses no packet that the userspace dataplane has read', () => expectBalancedEngines(lab()))
  })
}

async function expectBalancedEngines(lab: Lab): Promise<void> {
  const userspace = lab.hosts.filter(({ name }) => lab.host(name).status?.dataplane === 'userspace')
  expect(userspace).not.toEqual([])
  for (const { name } of userspace) await eventually(() => expectCleanCounters(countersOf(lab, name)))
}

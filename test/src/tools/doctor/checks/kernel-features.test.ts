// What doctor says of a kernel that lacks features.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { KERNEL_FEATURES, type KernelFeatureName } from '../../../../../src/host/kernel-features.ts'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import { findingsOf, healthy, neverRun, testCheck, withStatus } from '../../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const WRITERS = [{ program: 'iptables-legacy', sets: ['masquerade', 'forward'] }] as const
const UNTRIED = { kernel: { whyUntried: 'unshare failed', lacking: [], writers: [] } }

function without(...lacking: KernelFeatureName[]) {
  return { kernel: { whyUntried: null, lacking, writers: WRITERS } }
}

const DUAL_STACK_START = {
  origin: 'these flags',
  obstacles: [],
  network: { type: 'vxlan', port: 8472, families: ['ipv4', 'ipv6'] },
  underlay: null,
  namesInterface: false,
} as const

testCheck('kernel-features', [
  ['no nf_tables', neverRun(without('nftables')), 'warning', 'its masquerade and forward rules with iptables-legacy'],
  ['no NAT', without('nat'), 'warning', 'no NAT for IPv4'],
  ['no veth', without('veth'), 'warning', 'cannot connect pods'],
  ['no policy routing', without('policy-routing'), 'note', 'unless that interface is a VPN'],
  ['no IPv6', without('ipv6'), 'note', 'no IPv6'],
  ['no IPv6 in a network with it', { ...without('ipv6'), start: DUAL_STACK_START }, 'error', 'no IPv6'],
  ['no namespace', UNTRIED, 'note', 'were not tried'],
])

test.each(Object.keys(KERNEL_FEATURES) as KernelFeatureName[])('the lack of %s names options and packages', (name) => {
  const { options, packages } = KERNEL_FEATURES[name]
  const [finding] = findingsOf('kernel-features', healthy(without(name)))
  for (const word of [...options, ...Object.values(packages)]) expect(remedyText(finding?.remedy)).toContain(word)
})

test('where nothing can be tried, the findings of the daemon are reported', () => {
  const notice = {
    code: 'kernel-feature-missing',
    severity: 'notice',
    about: 'host',
    message: '',
    remedy: null,
  } as const
  const conditions = ['comment', 'of-a-later-version'].map((subject) => ({ ...notice, subject }))
  expect(findingsOf('kernel-features', withStatus({ conditions }, UNTRIED))).toMatchObject([
    { severity: 'warning', message: expect.stringContaining('`comment`') },
    { severity: 'note' },
  ])
})

test('a missing TUN is the first finding, and names the kernel option and host-gw', () => {
  const facts = neverRun({ tunProblem: 'ENODEV', koffiProblem: 'no binary', ...without('nat') })
  expect(examine(facts, { preflight: true })[0]).toMatchObject({
    severity: 'error',
    message: expect.stringContaining('host-gw'),
    remedy: remedyMatching('CONFIG_TUN'),
  })
})

// The verdict for the access rule that guards the kernel's tunnel, as each program lists that rule.
// @module-tag firewall
import { describe, expect, test } from 'vitest'
import { parseIpAddress, parsePrefix } from '../../../dataplane/index.ts'
import { accessForms, ownAccessRules } from '../../../src/host/firewall/access/access-forms.ts'
import { type Forms, TableWriter } from '../../../src/host/firewall/table-writer.ts'
import { readRuleset } from '../../../src/host/firewall/verdict/read-ruleset.ts'
import { firewallVerdict } from '../../../src/host/firewall/verdict/verdict.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'

const ADDRESSES = {
  ipv4: { destination: '192.0.2.1', peer: '192.0.2.2', stranger: '192.0.2.3' },
  ipv6: { destination: '2001:db8::1', peer: '2001:db8::2', stranger: '2001:db8::3' },
}
const VXLAN = {
  tunnel: { protocol: 'udp', port: 8472, vni: 5 },
  ours: { protocol: 'udp', destinationPort: 8472, vni: 5 },
  other: { vni: 7 },
} as const
const IPIP = {
  tunnel: { protocol: 'ipip', network: parsePrefix('10.240.0.0/13')! },
  ours: { protocol: 'ipip', innerDestination: '10.244.1.2' },
  other: { innerDestination: '10.248.1.2' },
} as const

describe.for(['nft', 'iptables-nft', 'iptables-legacy'] as const)('%s', (name) => {
  test.for([
    { title: 'VXLAN over IPv4', family: 'ipv4', ...VXLAN },
    { title: 'VXLAN over IPv6', family: 'ipv6', ...VXLAN },
    { title: 'IP in IP', family: 'ipv4', ...IPIP },
  ] as const)('$title: only a stranger to our tunnel is dropped', async ({ family, tunnel, ours, other }) => {
    const where = { namespace: ownNamespace() }
    const { destination, peer, stranger } = ADDRESSES[family]
    const peers = [parseIpAddress(peer)!]
    const policy = { family, tunnel, pods: null, routing: null, peers, containerBridges: [], otherBridges: [] }
    const forms: Forms = (program) =>
      name === (program === 'nft' ? program : `iptables-${program.variant}`)
        ? accessForms(policy, 1, true)(program)
        : []
    await new TableWriter(ownAccessRules(family, 1), where).write(forms)

    const ruleset = await readRuleset(where)
    const packet = { family, direction: 'input', state: 'new', inputDevice: 'eth0', destination, ...ours } as const
    expect(firewallVerdict(ruleset, { ...packet, source: stranger }).kind).toBe('dropped')
    expect(firewallVerdict(ruleset, { ...packet, source: peer }).kind).toBe('accepted')
    expect(firewallVerdict(ruleset, { ...packet, source: stranger, ...other }).kind).toBe('accepted')
  })
})

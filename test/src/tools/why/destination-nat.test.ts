// Destination NAT in rules that the real kube-proxy has written. test/k8s/services.test.ts records them, names their
// Services, and compares the answers with real connections.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { familyOf } from '../../../../src/base/ip-family.ts'
import { iptablesChains, parseIptablesSave } from '../../../../src/host/firewall/verdict/iptables-save.ts'
import { nftChains } from '../../../../src/host/firewall/verdict/nft-listing.ts'
import type { BaseChain, HostRuleset } from '../../../../src/host/firewall/verdict/ruleset.ts'
import { firewallVerdict } from '../../../../src/host/firewall/verdict/verdict.ts'
import type { DescribedPacket } from '../../../../src/host/packet.ts'
import { destinationTargets } from '../../../../src/tools/why/destination-nat.ts'
import { savedRules } from '../../../support/firewall/described-host.ts'

const recorded = (extension: string) => readFileSync(`test/golden/firewall/kube-proxy.${extension}`, 'utf8')
const hostWith = (chains: BaseChain[]): HostRuleset => ({ chains, bridges: [], unread: [] })

const MODES = {
  iptables: hostWith([
    ...iptablesChains(parseIptablesSave(recorded('v4'), 'iptables', 'ipv4')),
    ...iptablesChains(parseIptablesSave(recorded('v6'), 'ip6tables', 'ipv6')),
  ]),
  nftables: hostWith(nftChains([{ json: recorded('jsonl'), text: recorded('nft') }])),
}

function connection(source: string, destination: string, more: Partial<DescribedPacket> = {}): DescribedPacket {
  const ends = { family: familyOf(source), source, destination, sourcePort: 32768, destinationPort: 80 }
  return { ...ends, protocol: 'tcp', state: 'new', direction: 'forward', inputDevice: 'cni0', ...more }
}

function targetsOf(ruleset: HostRuleset, packet: DescribedPacket): string[] {
  return destinationTargets(ruleset, packet).map(({ address, port }) => `${address} ${port}`)
}

/** Returns the verdict on the packet if NAT chooses this endpoint. */
function verdictVia(ruleset: HostRuleset, packet: DescribedPacket, destination: string) {
  const { destinationPort, direction } = packet
  const original = { destination: packet.destination!, destinationPort, isLocal: direction === 'input' }
  const routed = { direction: 'forward', outputDevice: 'flannel.1' } as const
  return firewallVerdict(ruleset, { ...packet, ...routed, destination, destinationPort: 8080, original })
}

describe.each([
  ['iptables', '10.96.0.', '10.244.1.', '10.244.2.', '192.168.56.'],
  ['nftables', '10.96.0.', '10.244.1.', '10.244.2.', '192.168.56.'],
  ['iptables', 'fd00:10:96::', 'fd00:10:244:1::', 'fd00:10:244:2::', 'fd00:192:168:56::'],
  ['nftables', 'fd00:10:96::', 'fd00:10:244:1::', 'fd00:10:244:2::', 'fd00:192:168:56::'],
] as const)('kube-proxy in %s mode with Services in %s', (mode, services, local, remote, nodes) => {
  const ruleset = MODES[mode]
  const toService = (number: number, more = {}) => connection(`${local}2`, `${services}${number}`, more)
  const KEPT = { kind: 'accepted', source: { kind: 'kept' } }
  const MASQUERADED = { kind: 'accepted', source: { kind: 'translated', isMasqueraded: true } }

  test('has every endpoint as a target, and each of them is accepted', () => {
    const endpoints = [`${local}3`, `${remote}2`, `${remote}3`]
    expect(targetsOf(ruleset, toService(12))).toEqual(endpoints.map((address) => `${address} 8080`))
    for (const address of endpoints) expect(verdictVia(ruleset, toService(12), address)).toMatchObject(KEPT)
  })

  test('names each endpoint once in spite of session affinity', () => {
    expect(targetsOf(ruleset, toService(13))).toEqual([`${remote}2 8080`, `${remote}3 8080`])
    expect(verdictVia(ruleset, toService(13), `${remote}3`)).toMatchObject(KEPT)
  })

  test('rejects a connection to a Service without endpoints', () => {
    expect(targetsOf(ruleset, toService(14))).toEqual([])
    expect(firewallVerdict(ruleset, toService(14, { outputDevice: 'eth0' }))).toMatchObject({ kind: 'dropped' })
  })

  test('translates no other port or protocol', () => {
    expect(targetsOf(ruleset, toService(11, { destinationPort: 81 }))).toEqual([])
    expect(targetsOf(ruleset, toService(11, { protocol: 'udp' }))).toEqual([])
  })

  test('masquerades a pod only where it is its own endpoint', () => {
    const packet = connection(`${local}3`, `${services}12`)
    expect(verdictVia(ruleset, packet, `${local}3`)).toMatchObject(MASQUERADED)
    expect(verdictVia(ruleset, packet, `${remote}2`)).toMatchObject(KEPT)
  })

  test('masquerades a client of a node port, unless the traffic policy is Local', () => {
    const toPort = (destinationPort: number) =>
      connection(`${nodes}12`, `${nodes}11`, { direction: 'input', inputDevice: 'eth0', destinationPort })
    expect(targetsOf(ruleset, toPort(30_011))).toEqual([`${remote}2 8080`])
    expect(verdictVia(ruleset, toPort(30_011), `${remote}2`)).toMatchObject(MASQUERADED)
    expect(verdictVia(ruleset, toPort(30_015), `${local}3`)).toMatchObject(KEPT)
  })

  test('is reported as a redirection to a caller that follows no endpoint', () => {
    expect(firewallVerdict(ruleset, toService(12)).kind).toBe('redirected')
  })
})

describe('other destination NAT', () => {
  const packet = connection('10.244.1.2', '10.96.0.1')
  const natRules = (...rules: string[]) =>
    savedRules('ipv4', '*nat', ':PREROUTING ACCEPT', ...rules.map((rule) => `-A PREROUTING ${rule}`))
  const BY_CHANCE = '-m statistic --mode random --probability 0.5'

  test.each([
    ['keeps the port', '-j DNAT --to-destination 10.0.0.1', ['10.0.0.1 80']],
    ['has a range of addresses', '-j DNAT --to-destination 10.0.0.1-10.0.0.9', []],
    ['has a range of ports', '-j DNAT --to-destination 10.0.0.1:80-90', []],
    ['may not apply', `${BY_CHANCE} -j DNAT --to-destination 10.0.0.1`, []],
  ])('a rule that %s', (_, rule, targets) => {
    expect(targetsOf(natRules(rule), packet)).toEqual(targets)
  })

  test('a Service may have more endpoints than a packet may have branches', () => {
    const rules = Array.from({ length: 600 }, (_, port) => `${BY_CHANCE} -j DNAT --to-destination 10.0.0.1:${port + 1}`)
    expect(targetsOf(natRules(...rules, '-j DNAT --to-destination 10.0.0.2'), packet)).toHaveLength(601)
  })

  test.each([
    [3, ['10.0.0.1 81', '10.0.0.2 82']],
    [4, []],
  ])('a map of three numbers to address and port, for a random number below %i', (mod, targets) => {
    const place = { family: 'ip', table: 'site', handle: 1 }
    const set = [
      [{ range: [0, 1] }, { concat: ['10.0.0.1', 81] }],
      [2, { concat: ['10.0.0.2', 82] }],
    ]
    const dnat = { addr: { map: { key: { numgen: { mode: 'random', mod, offset: 0 } }, data: { set } } } }
    const nftables = [
      { chain: { ...place, name: 'in', type: 'nat', hook: 'prerouting', prio: -100 } },
      { rule: { ...place, chain: 'in', expr: [{ dnat }] } },
    ]
    expect(targetsOf(hostWith(nftChains([{ json: JSON.stringify({ nftables }), text: '' }])), packet)).toEqual(targets)
  })

  test('the filter sees a request and its reply with the address of the endpoint', () => {
    const ruleset = savedRules(
      'ipv4',
      '-A FORWARD -d 10.0.0.1/32 -m conntrack --ctstate DNAT -j DROP',
      '-A FORWARD -s 10.0.0.1/32 -m conntrack --ctstate DNAT -j DROP',
      ...['*nat', ':PREROUTING ACCEPT', '-A PREROUTING -j DNAT --to-destination 10.0.0.1:8080'],
    )
    const reply = connection('10.0.0.1', '10.244.1.2', { state: 'established' })
    const restored = { source: '10.96.0.1', sourcePort: 80 }
    expect(verdictVia(ruleset, packet, '10.0.0.1')).toMatchObject({ kind: 'dropped', rule: { position: 1 } })
    expect(firewallVerdict(ruleset, { ...reply, restored })).toMatchObject({ kind: 'dropped', rule: { position: 2 } })
    expect(firewallVerdict(ruleset, reply).kind).toBe('accepted')
  })
})

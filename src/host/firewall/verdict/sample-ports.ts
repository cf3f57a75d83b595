// A verdict is about one packet. For packets with any source port of a range, a few ports stand for all.
import { memoizeByObject } from '../../../base/memoize.ts'
import type { DescribedPacket, PortRange } from '../../packet.ts'
import { reachableRules } from './reachable-rules.ts'
import type { HostRuleset } from './ruleset.ts'
import { firewallVerdict } from './verdict.ts'

/** Each sample passes all rules, once for each peer. */
const MAX_INNER_PORTS = 8

const portsInRules = memoizeByObject((ruleset: HostRuleset): number[] => {
  // The chains behind those of NAT choose by destination, and kube-proxy has thousands.
  const ofNat = ruleset.chains.flatMap(({ type, rules }) => (type === 'nat' ? rules : []))
  const others = reachableRules({ ...ruleset, chains: ruleset.chains.filter(({ type }) => type !== 'nat') })
  const matches = [...others, ...ofNat].flatMap(({ name }) => name.matches ?? [])
  return matches.filter(({ field }) => field === 'sourcePort').flatMap(({ values }) => values.map(Number))
})

/** Returns the ports between the ends of the range at which a verdict may change. */
export function innerSamplePorts(ruleset: HostRuleset, { first, last }: PortRange): number[] {
  const borders = new Set(portsInRules(ruleset).flatMap((port) => [port, port + 1]))
  return [...borders].filter((port) => port > first && port < last).slice(0, MAX_INNER_PORTS)
}

/** Gives the packet a source port of the range if the firewall treats them all alike. Otherwise its port stays unknown. */
export function withSamplePort<Packet extends DescribedPacket>(
  ruleset: HostRuleset,
  packet: Packet,
  ports: PortRange,
): Packet {
  const samples = [ports.first, ports.last, ...innerSamplePorts(ruleset, ports)]
  const kinds = new Set(samples.map((sourcePort) => firewallVerdict(ruleset, { ...packet, sourcePort }).kind))
  return kinds.size === 1 ? { ...packet, sourcePort: ports.first } : packet
}

// Firewall rules and routes of a host that exists only as data.

import type { IpFamily } from '../../../src/base/ip-family.ts'
import { iptablesChains, parseIptablesSave } from '../../../src/host/firewall/verdict/iptables-save.ts'
import type { HostRuleset } from '../../../src/host/firewall/verdict/ruleset.ts'
import type { Flow } from '../../../src/host/flows.ts'
import type { RouteDecision } from '../../../src/host/routes/route-lookup.ts'

/** Parses lines of iptables-save that follow the accepting built-in chains of the table filter. */
export function savedRules(family: IpFamily, ...lines: string[]): HostRuleset {
  const ofFilter = lines.join('\n').split(/^\*/m)[0]!
  const undeclared = ['INPUT', 'FORWARD', 'OUTPUT'].filter((chain) => !ofFilter.includes(`:${chain} `))
  const listing = ['*filter', ...undeclared.map((chain) => `:${chain} ACCEPT`), ...lines].join('\n')
  const saved = parseIptablesSave(listing, family === 'ipv4' ? 'iptables' : 'ip6tables', family)
  return { chains: iptablesChains(saved), bridges: [], unread: [] }
}

/** Returns the flow with this decision of the kernel. */
export function routed(flow: Flow, decision: Partial<RouteDecision>): Flow {
  const query = { packet: { ...flow.packet, destination: flow.packet.destination! }, mark: 0 }
  return {
    ...flow,
    routing: { hops: [], route: null, rule: null, reverse: null, query, ...decision },
  }
}

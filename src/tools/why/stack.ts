// One network stack on the path of a packet: a node, or a namespace of a lab. Reading it changes nothing.

import { attempt, run } from '../../host/command.ts'
import { readRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { type LinkInfo, type NeighborInfo, parseIpJson, type RouteInfo, showJson } from '../../host/ip.ts'
import { type IpsecPolicy, readIpsecPolicies } from '../../host/ipsec-policies.ts'
import { type PolicyRule, type RouteQuery, readPolicyRules } from '../../host/routes/policy-rules.ts'
import { queryWords } from '../../host/routes/route-lookup.ts'
import { askEngines, askHistory } from '../../model/api/daemon-tables.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import type { History } from '../../model/api/history.ts'
import { type NodeView, socketOfView } from '../doctor/node-view.ts'
import type { PathNode } from './hops/hop-list.ts'

export interface Stack {
  /** In decisions. */
  readonly name: string
  /** In hops. */
  readonly pathNode: PathNode
  /** Of the router of a cloud: the number of tables whose routes the daemons write. */
  readonly cloudTables?: number
  /** `undefined` for the namespace of this process. */
  readonly namespace: string | undefined
  readonly links: readonly LinkInfo[]
  readonly neighbours: readonly (NeighborInfo & { readonly dev: string })[]
  /** As `tc -json qdisc show` lists them. */
  readonly qdiscs: readonly { readonly kind: string; readonly dev: string; readonly options?: object }[]
  readonly rules: readonly PolicyRule[]
  readonly ruleset: HostRuleset
  readonly ipsecPolicies: readonly IpsecPolicy[]
  /** `null` for a pod or a router. */
  readonly view: NodeView | null
  readonly engines: readonly EngineState[]
  /** `null` unless a daemon answers. */
  readonly history: History | null
}

/** @throws FlanneletteError `host-command`, `not-permitted`, `daemon-unreachable` for a daemon of version 0.1.0 */
export async function readStack(member: Pick<Stack, 'name' | 'pathNode' | 'namespace' | 'view'>): Promise<Stack> {
  const { namespace, view } = member
  const where = { namespace }
  const socket = view?.alive && view.answers !== false && !view.flanneld ? socketOfView(view) : null
  const [links, neighbours, qdiscs, rules, ruleset, ipsecPolicies, engines, history] = await Promise.all([
    showJson<LinkInfo>('ip', ['address', 'show'], where),
    showJson<Stack['neighbours'][number]>('ip', ['neighbour', 'show', 'nud', 'all'], where),
    run(['tc', '-json', 'qdisc', 'show'], where).then(parseIpJson<Stack['qdiscs'][number]>),
    readPolicyRules(where),
    readRuleset(where),
    readIpsecPolicies(where),
    socket === null ? [] : askEngines(socket),
    socket === null ? null : askHistory(socket),
  ])
  return { ...member, links, neighbours, qdiscs, rules, ruleset, ipsecPolicies, engines, history }
}

export function linkNamed({ links }: Stack, name: string | undefined): LinkInfo | undefined {
  return links.find(({ ifname }) => ifname === name)
}

export function linkWithAddress({ links }: Stack, address: string): LinkInfo | undefined {
  return links.find(({ addr_info }) => addr_info?.some(({ local }) => local === address))
}

export function neighbourEntry({ neighbours }: Stack, device: string, address: string): NeighborInfo | undefined {
  return neighbours.find(({ dev, dst }) => dev === device && dst === address)
}

/** Returns the largest of these settings below /proc/sys; 0 if the kernel has none of them. */
export async function sysctlOf({ namespace }: Stack, ...paths: string[]): Promise<number> {
  const { stdout } = await attempt(['cat', ...paths.map((path) => `/proc/sys/${path}`)], { namespace })
  return Math.max(...stdout.trim().split('\n').map(Number))
}

/** Returns the route with its source address and MTU; `undefined` if the kernel refuses the packet. */
export async function routeDetails(stack: Stack, query: RouteQuery): Promise<RouteInfo | undefined> {
  const words = ['route', 'get', ...queryWords(query)]
  return (await showJson<RouteInfo>('ip', words, stack).catch(() => []))[0]
}

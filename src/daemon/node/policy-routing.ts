// Watches for policy rules (ip-rule(8)) that take the node's packets away from its routes, as VPN clients add them. The
// backends see only the main table, in which all is well then. Such rules are left alone and reported.
import { formatAddress, formatMac, formatPrefix } from '../../../dataplane/index.ts'
import type { ChangeSignal } from '../../base/change-signal.ts'
import type { Clock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { FAMILY_NAMES, familyOf } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../base/reconciler.ts'
import { hostFailureOf } from '../../host/command.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { misroutingFault, reversePathFault } from '../../host/faults/routes.ts'
import { readBoundedRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import {
  arrivalOf,
  type Flow,
  hasExpectedRoute,
  type LocalPods,
  MAX_CHECKED_PEERS,
  podFlows,
  tunnelFlows,
} from '../../host/flows.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { kernelQueries, routeQueryOf } from '../../host/kernel-queries.ts'
import { reversed } from '../../host/packet.ts'
import { bridgedPods } from '../../host/pod-bridge.ts'
import { isOrdinary, type PolicyRule, readPolicyRules } from '../../host/routes/policy-rules.ts'
import { leadsTo, type PacketRoute } from '../../host/routes/route-lookup.ts'
import type { HostSnapshot } from '../../host/snapshot.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { LocalNetwork, LocalNode } from '../backend/node.ts'
import { ConditionLog } from '../condition-log.ts'
import type { NodeReport } from './node-report.ts'

export interface PolicyRoutingOptions {
  readonly clock: Clock
  readonly log: Log
  /** Starts a watch that calls `kick` when a rule or a route has changed. */
  readonly watch: (kick: () => void) => Watch
  /** Signals new peers. Default: the interval finds them. */
  readonly changes?: ChangeSignal
  readonly report: () => Pick<NodeReport, 'node' | 'peers' | 'backend'>
}

/** Milliseconds. On a host with policy rules the interval finds changed firewall marks, which no watch reports. */
const CHECKS = { intervalMs: 60_000, idleMs: SAFETY_CHECK_MS, restMs: 2000, retryMs: 2000 }

export class PolicyRoutingWatch {
  readonly #options: PolicyRoutingOptions
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  readonly #peerWatch: Watch | undefined
  /** Generation of the forwarding table in the last check; `null` while the host has no policy rules. */
  #generation: number | null = null

  constructor(options: PolicyRoutingOptions) {
    const { clock, log, watch, report, changes } = options
    this.#options = options
    this.#conditionLog = new ConditionLog(log)
    this.#loop = new Reconciler({ ...CHECKS, clock, watch, check: () => this.#check() })
    this.#peerWatch = changes?.watch(() => {
      if (this.#generation !== null && this.#generation !== report().peers.generation) this.#loop.kick()
    })
  }

  get conditions(): readonly Condition[] {
    return this.#conditionLog.conditions
  }

  /** Checks now. Never rejects. */
  run(): Promise<void> {
    return this.#loop.run()
  }

  stop(): Promise<void> {
    this.#peerWatch?.stop()
    return this.#loop.stop()
  }

  async #check(): Promise<CheckResult> {
    let hasRules = true
    try {
      this.#conditionLog.replace(await this.#findConflicts())
      hasRules = this.#generation !== null
    } catch (error) {
      // The backend raises the condition of a host on which `ip` cannot be started.
      const { failure, cause } = hostFailureOf(error)
      this.#options.log.debug('policy-rules-unreadable', `cannot check policy rules: ${inOneLine(error)}`)
      if (failure === 'other') this.#conditionLog.replace([condition('check-failed', 'policy rules', { cause })])
    }
    if (this.conditions.some(({ code }) => code === 'check-failed')) return 'retry'
    return hasRules ? { retryInMs: CHECKS.intervalMs } : 'in-sync'
  }

  async #findConflicts(): Promise<Condition[]> {
    const rules = await readPolicyRules()
    this.#generation = null
    if (rules.every(isOrdinary)) return []
    const readsMarks = rules.some(({ fwmark }) => fwmark !== undefined)
    const ruleset = readsMarks ? await readBoundedRuleset() : { chains: [], bridges: [], unread: [] }
    const links = await showJson<LinkInfo>('ip', ['address', 'show'])
    const report = this.#options.report()
    this.#generation = report.peers.generation
    return report.node === null ? [] : findRuleConflicts({ rules, ruleset }, flowsOf(report.node, report, links))
  }
}

/** Returns one condition for each policy rule that loses packets of the flows. @throws FlanneletteError `host-command` */
export async function findRuleConflicts(
  host: Pick<HostSnapshot, 'rules' | 'ruleset'>,
  flows: readonly Flow[],
): Promise<Condition[]> {
  const kernel = kernelQueries(host.rules)
  const conflicts = await Promise.all(
    flows.filter(hasExpectedRoute).map(async (flow) => {
      const reverse =
        flow.packet.direction === 'output' ? null : await kernel.route(routeQueryOf(host, reversed(flow.packet)))
      const query = routeQueryOf(host, arrivalOf(flow, reverse))
      return conflictOf(flow, { ...(await kernel.route(query)), query, reverse })
    }),
  )
  const bySubject = new Map<string, Condition>()
  for (const [rule, { cause, remedy }] of conflicts.filter((conflict) => conflict !== null)) {
    const subject = `${FAMILY_NAMES[rule.family]} rule ${rule.priority}`
    if (!bySubject.has(subject)) bySubject.set(subject, condition('policy-rule-conflict', subject, { cause, remedy }))
  }
  return [...bySubject.values()]
}

function conflictOf(flow: Flow, routing: PacketRoute): [PolicyRule, HostFault] | null {
  const { query, hops, rule, reverse } = routing
  // With an unknown mark the route is a guess, and a source that is an address of this host is no fault of a rule.
  if (query.mark === undefined || (hops.length === 0 && reverse?.entry?.type === 'local')) return null
  const filtered = reversePathFault(routing, flow.network)
  if (filtered !== null) return reverse?.rule ? [reverse.rule, filtered] : null
  // A detour of tunnel packets may be intended; the peer's state shows whether it works.
  const isDetour = flow.kind === 'tunnel' && reverse === null && hops.length > 0
  if (rule === null || isDetour || leadsTo(routing, flow.expected!)) return null
  return [rule, misroutingFault(routing, flow.expected!, flow)]
}

/** Returns the pods of one of the node's networks. */
function podsIn({ family, network, subnet }: LocalNetwork, links: readonly LinkInfo[]): LocalPods {
  return { family, network, subnet, ...bridgedPods(subnet, links)[0] }
}

function flowsOf(
  node: LocalNode,
  { peers, backend }: Pick<NodeReport, 'peers' | 'backend'>,
  links: readonly LinkInfo[],
): Flow[] {
  if (backend.dataplane === 'none' || backend.dataplane === 'commands') return []
  const { encapsulation, underlayInterface } = node
  const usesAnyUplink = node.underlayLoopback !== undefined
  const carried = node.tunnels.flatMap((tunnel) => tunnel.networks.map((network) => ({ ...tunnel, network })))
  return carried.flatMap(({ deviceName, underlayAddress, network, port = node.port }) => {
    const pods = podsIn(network, links)
    const local = formatAddress(underlayAddress)
    const sender = {
      encapsulation,
      port,
      isUserspace: backend.dataplane === 'userspace',
      reported: backend.sourcePorts,
    }
    return peers.peers.slice(0, MAX_CHECKED_PEERS).flatMap(({ tunnels, attributes }) => {
      const { subnet, vtepMac = null } = tunnels.find(({ family }) => family === network.family) ?? {}
      const address = typeof underlayAddress === 'number' ? attributes.publicIp : attributes.publicIpv6
      if (subnet === undefined || address === null) return []
      const path = backend.paths.get(formatPrefix(subnet))?.kind ?? (deviceName === '' ? 'direct' : 'tunnel')
      const peer = formatAddress(address)
      if (path === 'none') return []
      const gateway = backend.dataplane === 'cloud' ? null : peer
      if (path === 'direct') return podFlows(pods, { device: underlayInterface, gateway }, { peer, subnet })
      const peerMac = vtepMac === null ? null : formatMac(vtepMac)
      const ends = { sender, local, peer, peerMac, underlayInterface, usesAnyUplink }
      return [
        ...podFlows(pods, { device: deviceName, gateway: null }, { peer, subnet }),
        ...tunnelFlows({ family: familyOf(local), ...ends }),
      ]
    })
  })
}

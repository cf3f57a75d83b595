// Finds everything in a firewall that stops flows, each with its remedy. A remedy is applied to the model of the rules
// and the flows are evaluated again, until all pass: one round of commands is then enough on the host.

import { formatAddress, lastAddress, parseIpPrefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { describePacket, expectedReply, type NeededPacket } from '../../packet.ts'
import { withoutAccessRules } from '../access/access-names.ts'
import {
  always,
  type BaseChain,
  describeRule,
  type HostRuleset,
  type ParsedRule,
  type RuleName,
} from '../verdict/ruleset.ts'
import { innerSamplePorts } from '../verdict/sample-ports.ts'
import { evaluatePacket, type FirewallVerdict, type RuleAction } from '../verdict/verdict.ts'
import { needsKnownPeer } from './admitted-hosts.ts'
import { isManager, openingFor, settingOf } from './managers.ts'
import { guardedContainer, type Owner, ownerOf } from './owners.ts'
import { describePassage, passageKey, passagesOf, withoutOwnAddress } from './passage.ts'
import { dropsOnlyUnusual, similarPackets } from './selective-rules.ts'

/** In the order of their weight. `intended`: a rule drops some packets on purpose, and the node works. */
const KINDS = ['fault', 'doubt', 'unread', 'intended'] as const

export interface FirewallCause {
  readonly kind: (typeof KINDS)[number]
  /** What happens to the first of the flows, as a clause. */
  readonly cause: string
  /** Absent if the rules could not be read. */
  readonly rule?: RuleName
  /** Present if that rule redirects the first of the flows. */
  readonly isRedirection?: true
  /** The steps that let these flows pass, and nothing else; `null` if there are none. */
  readonly opening: Remedy | null
  /** What to do without such steps; empty if the cause says it. */
  readonly remedy: Remedy
  readonly flows: readonly NeededPacket[]
}

/** Each round passes one more rule; a host with more rules that may stop one packet needs another run. */
const MAX_ROUNDS = 64

/**
 * Returns the drop causes, faults first. The access rules are none: the daemon adapts them to a new peer, port or bridge, so
 * they need no remedy. A pure function.
 */
export function findDropCauses(flows: readonly NeededPacket[], allRules: HostRuleset): FirewallCause[] {
  const ruleset = withoutAccessRules(allRules)
  const search = new Search(ruleset)
  const undecided = [...flows, ...flows.flatMap(missingReply)].filter((flow) => !acceptsUnderlayNetwork(ruleset, flow))
  const all = [...undecided, ...fromInnerPorts(undecided, ruleset), ...toGuardedContainers(flows, ruleset)]
  let rounds = 0
  while (rounds < MAX_ROUNDS && search.round(all)) rounds++
  return search.dropCauses().sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
}

/** The flows of other kinds come with their replies, or with a flow in the opposite direction. */
function missingReply(flow: NeededPacket): NeededPacket[] {
  const lacksReply = ['store', 'dns', 'names'].includes(flow.kind) && flow.packet.state === 'new'
  return lacksReply ? [{ ...flow, packet: expectedReply(flow.packet) }] : []
}

/**
 * The remedy for a flow of any peer accepts the network of the underlay. Such a rule cannot be decided without an address,
 * so the first and the last one of that network stand for the peer.
 */
function acceptsUnderlayNetwork(ruleset: HostRuleset, { packet, peer, underlayNetwork = '' }: NeededPacket): boolean {
  const network = parseIpPrefix(underlayNetwork)
  if (network === null || peer !== undefined) return false
  const peerField = packet.direction === 'input' ? 'source' : 'destination'
  return [network.address, lastAddress(network)].every(
    (address) =>
      evaluatePacket(ruleset, { ...packet, [peerField]: formatAddress(address) }).verdict.kind === 'accepted',
  )
}

/** A rule may close a part of a sender's ports, between the two that its flows have. */
function fromInnerPorts(flows: readonly NeededPacket[], ruleset: HostRuleset): NeededPacket[] {
  return flows.flatMap((flow) => {
    const { sourcePorts, packet } = flow
    if (sourcePorts === undefined || packet.sourcePort !== sourcePorts.first) return []
    return innerSamplePorts(ruleset, sourcePorts).map((sourcePort) => ({ ...flow, packet: { ...packet, sourcePort } }))
  })
}

/** Docker's rules name each container, and the pod of the flows may not exist. */
function toGuardedContainers(flows: readonly NeededPacket[], { chains }: HostRuleset): NeededPacket[] {
  const containers = chains
    .filter(({ hook }) => hook === 'prerouting')
    .flatMap(({ rules }) => rules.flatMap(({ name }) => guardedContainer(name) ?? []))
  return flows.flatMap((flow) => {
    const { family, outputDevice } = flow.packet
    const container = containers.find(({ address, bridge }) => bridge === outputDevice && familyOf(address) === family)
    return (flow.kind === 'pods' || flow.kind === 'local') && container
      ? { ...flow, packet: { ...flow.packet, destination: container.address } }
      : []
  })
}

type Stopping = Extract<FirewallVerdict, { kind: 'dropped' | 'redirected' | 'unknown' }>

/** Rules that accept flows at one place of a base chain. */
interface Opening {
  readonly chain: BaseChain
  readonly owner: Owner | undefined
  /** The verdict on the first flow, and the rule that stops it. */
  readonly verdict: Stopping
  readonly rule: RuleName
  index: number
  readonly flows: Set<NeededPacket>
  /** The rules that stop any of the flows. */
  readonly rules: Set<RuleName>
  /** The results of {@link coverageKey} for the flows. */
  readonly covered: Set<string>
}

/** Returns whether the flow is one between hosts. The node needs exactly its addresses and its port. */
function isBetweenHosts({ kind }: NeededPacket): boolean {
  return kind === 'tunnel' || kind === 'store'
}

/** Returns whether the flow is needed for one port or group, so that similar packets say nothing about it. */
function isToOnePort({ kind }: NeededPacket): boolean {
  return kind === 'service' || kind === 'published' || kind === 'multicast'
}

/** The rule for a tunnel names the peers; the rule for pods covers the whole network. */
function coverageKey(flow: NeededPacket): string {
  return `${passageKey(flow)} ${isBetweenHosts(flow) ? flow.peer : ''}`
}

class Search {
  readonly #ruleset: HostRuleset
  readonly #openings: Opening[] = []
  /** Obstacles that get no command, by their cause without the packet. */
  readonly #explained = new Map<string, FirewallCause & { readonly flows: NeededPacket[] }>()
  /** The rules of explained drop causes, which the flow passes over from then on. */
  readonly #skipped = new Map<NeededPacket, Set<RuleName>>()

  constructor(ruleset: HostRuleset) {
    this.#ruleset = ruleset
  }

  /** Evaluates all flows under the remedies of earlier rounds. Returns whether there are new remedies. */
  round(flows: readonly NeededPacket[]): boolean {
    const opened = new Map<string, HostRuleset>()
    for (const key of new Set(flows.map(coverageKey))) opened.set(key, this.#withOpenings(key))
    return flows.map((flow) => this.#evaluate(flow, opened.get(coverageKey(flow))!)).includes(true)
  }

  dropCauses(): FirewallCause[] {
    return [...this.#openings.map((opening) => dropCauseOf(opening, this.#ruleset)), ...this.#explained.values()]
  }

  #withOpenings(key: string): HostRuleset {
    if (this.#openings.length === 0) return this.#ruleset
    const chains = this.#ruleset.chains.map((chain) => {
      const indexes = this.#openings.flatMap((one) => (one.chain === chain && one.covered.has(key) ? one.index : []))
      if (indexes.length === 0) return chain
      const accept: ParsedRule = {
        name: { ...chain.name, position: null, text: 'accept' },
        statements: [always('accept')],
      }
      return { ...chain, rules: [...chain.rules.slice(0, Math.min(...indexes)), accept] }
    })
    return { ...this.#ruleset, chains }
  }

  /** Returns whether the flow gets further in the next round. */
  #evaluate(flow: NeededPacket, ruleset: HostRuleset): boolean {
    const skipped = this.#skipped.get(flow) ?? new Set()
    const { verdict, stop } = evaluatePacket(ruleset, flow.packet, skipped)
    if (verdict.kind === 'accepted') return false
    if (verdict.kind === 'unread') {
      this.#explain(verdict.why, flow, { kind: 'unread', cause: verdict.why, remedy: '' })
      return false
    }
    const { rule, place } = stop!
    const chain = this.#ruleset.chains.find(({ name }) => name === place?.chain)
    const owner = ownerOf(rule, chain)
    const isSelective = () =>
      !isBetweenHosts(flow) &&
      !isToOnePort(flow) &&
      rule.position !== null &&
      guardedContainer(rule) === null &&
      similarPackets(flow).every((packet) => !mayStop(rule, ruleset, packet, skipped))
    const explanation = explanationOf(flow, verdict, stop!, owner, isSelective)
    if (explanation === null && chain !== undefined)
      return this.#open(flow, { chain, owner, verdict, rule, index: place!.index })
    const cause = causeOf(flow, verdict, owner)
    this.#explain(describeRule(rule), flow, {
      rule,
      ...redirectionIn(verdict),
      ...(explanation ?? { kind: kindOf(verdict), cause, remedy: remedyOf(owner, [flow]) }),
    })
    this.#skipped.set(flow, skipped.add(rule))
    return rule.position !== null
  }

  #explain(key: string, flow: NeededPacket, explanation: Explanation): void {
    const fullKey = `${explanation.kind} ${key}`
    const dropCause = this.#explained.get(fullKey) ?? { ...explanation, opening: null, flows: [] }
    if (!dropCause.flows.includes(flow)) dropCause.flows.push(flow)
    this.#explained.set(fullKey, dropCause)
  }

  /** The opening precedes the first rule that stops a flow, and no earlier one: those may enforce policies. */
  #open(flow: NeededPacket, found: Omit<Opening, 'flows' | 'rules' | 'covered'>): true {
    let opening = this.#openings.find(
      ({ chain, owner, verdict }) =>
        chain === found.chain && owner === found.owner && kindOf(verdict) === kindOf(found.verdict),
    )
    if (opening === undefined) {
      opening = { ...found, flows: new Set(), rules: new Set(), covered: new Set() }
      this.#openings.push(opening)
    }
    opening.index = Math.min(opening.index, found.index)
    opening.flows.add(flow)
    opening.rules.add(found.rule)
    opening.covered.add(coverageKey(flow))
    return true
  }
}

/** A rule is found even if other undecided rules follow it. */
function mayStop(
  rule: RuleName,
  ruleset: HostRuleset,
  packet: NeededPacket['packet'],
  skipped: ReadonlySet<RuleName>,
): boolean {
  const passed = new Set(skipped)
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const found = evaluatePacket(ruleset, packet, passed).stop?.rule
    if (found === undefined || found.position === null) return false
    if (found === rule) return true
    passed.add(found)
  }
  return true
}

/** Returns the steps that open the flows of these causes; empty if none has any. */
export function openingSteps(causes: readonly FirewallCause[]): Remedy {
  return steps(...causes.map(({ opening }) => opening))
}

type Explanation = Pick<FirewallCause, 'kind' | 'cause' | 'remedy' | 'rule' | 'isRedirection'>

/** Returns `null` unless the rule drops on purpose, so that no remedy may accept its packets. */
function explanationOf(
  flow: NeededPacket,
  verdict: Stopping,
  { rule }: RuleAction,
  owner: Owner | undefined,
  isSelective: () => boolean,
): Explanation | null {
  const isCertain = verdict.kind !== 'unknown'
  const what = `${describePacket(flow.packet)} ${isCertain ? `is ${verdict.kind}` : 'may be stopped'} by ${describeRule(rule)}`
  if (owner?.purpose !== undefined) {
    const { meaning, remedy, isPolicy } = owner.purpose
    const isIntended = !isBetweenHosts(flow) && (!isCertain || isPolicy || isSelective())
    return {
      kind: isIntended ? 'intended' : kindOf(verdict),
      cause: `${what}, a rule of ${owner.name}, which ${meaning}`,
      remedy,
    }
  }
  const remedy = 'If these packets should pass, change that rule.'
  const whose = owner === undefined ? '' : `, a rule of ${owner.name}`
  if (!isCertain && rule.position !== null && dropsOnlyUnusual(rule, verdict.rule)) {
    return { kind: 'intended', cause: `${what}${whose}, which applies only to floods or unusual packets`, remedy }
  }
  return isSelective()
    ? { kind: 'intended', cause: `${what}${whose}, which applies only to certain pods or ports`, remedy }
    : null
}

function redirectionIn({ kind }: Stopping): Pick<FirewallCause, 'isRedirection'> {
  return kind === 'redirected' ? { isRedirection: true } : {}
}

function kindOf({ kind }: Stopping): 'fault' | 'doubt' {
  return kind === 'unknown' ? 'doubt' : 'fault'
}

function causeOf(flow: NeededPacket, { kind, rule }: Stopping, owner: Owner | undefined): string {
  const isOfAnyPods = flow.kind === 'pods' && flow.packet.source === undefined
  const what = describePacket(flow.packet) + (isOfAnyPods ? ' between pods' : '')
  const role = flow.isRelayed ? 'this host is the hub, and must forward between its peers: ' : ''
  if (kind === 'unknown')
    return `${role}it is not known whether the firewall accepts ${what}: cannot evaluate ${describeRule(rule)}`
  return `${role}${what} is ${kind} by ${describeRule(rule)}${owner === undefined ? '' : `, a rule of ${owner.name}`}`
}

/** Names the sender's ports if the drop depends on them. */
function sourcePortClause({ sourcePorts, packet }: NeededPacket, ruleset: HostRuleset): string {
  if (sourcePorts === undefined) return ''
  const kindWith = (sourcePort: number | undefined) => evaluatePacket(ruleset, { ...packet, sourcePort }).verdict.kind
  if (kindWith(undefined) === kindWith(packet.sourcePort)) return ''
  const { first, last } = sourcePorts
  return `; the sender uses the source ${first === last ? `port ${first}` : `ports ${first}-${last}`}`
}

const AWAIT_BRIDGE =
  'The rule to add depends on the bridge of the pods, which does not exist yet. Start the first pod, and then run doctor again to get the rule. The flannelette commands `docker-network`, `podman-network` and `attach` also print it.'

const AWAIT_PEER = steps(
  'The tunnel has no authentication, and this host is not in a private network, so open the tunnel only to peers.',
  step('After each peer has joined, get the rule for it.', sh`flannelette doctor`),
)

function remedyOf(owner: Owner | undefined, flows: readonly NeededPacket[]): Remedy {
  if (flows[0]!.isBridgeAssumed) return AWAIT_BRIDGE
  if (needsKnownPeer(flows[0]!)) return AWAIT_PEER
  const packets = [...new Set(passagesOf(flows).map(describePassage))].join(', and ')
  return isManager(owner)
    ? `Allow ${packets} in the settings of ${owner!.name}.`
    : `Change that rule so that it allows ${packets}.`
}

function dropCauseOf(
  { chain, owner, verdict, rule, rules, index, flows: stopped }: Opening,
  ruleset: HostRuleset,
): FirewallCause {
  const flows = [...stopped]
  const known = flows.filter((flow) => !flow.isBridgeAssumed && !needsKnownPeer(flow))
  const first = flows[0]!
  const dropCause = {
    kind: kindOf(verdict),
    cause: causeOf(first, verdict, owner) + sourcePortClause(first, ruleset),
    remedy: remedyOf(owner, flows),
    rule,
    ...redirectionIn(verdict),
    flows,
  }
  if (known.length === 0) return { ...dropCause, opening: null }
  const blockage = {
    passages: passagesOf(known).map((passage) => withoutOwnAddress(passage, chain.hook)),
    rule,
    position: { ...chain, index },
    packet: first.packet,
    rules,
    ruleset,
  }
  const setting = settingOf(owner, blockage)
  return {
    ...dropCause,
    cause: dropCause.cause + (setting === null ? '' : `; ${setting}`),
    opening: openingFor(owner, blockage) || null,
  }
}

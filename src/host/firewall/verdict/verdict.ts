// The verdict of a host's firewall on a described packet: the packet passes the hooks of its direction, and in each hook
// the base chains of all programs by priority. A verdict is known if every possible path of the packet ends in it.
import { memoizeByObject } from '../../../base/memoize.ts'
import type { DescribedPacket } from '../../packet.ts'
import { addressText, CT_STATES, CT_STATUS, destinationFields, fieldsOf, type PacketFields } from './fields.ts'
import { natPriority } from './iptables-save.ts'
import type { BaseChain, ChainName, HostRuleset, RuleName } from './ruleset.ts'
import {
  advance,
  type Branch,
  branchState,
  choose,
  furthest,
  mergeBranches,
  type Place,
  runChain,
} from './traversal.ts'

export type FirewallVerdict =
  /** `rule`: the last one that accepted the packet; `null` if only policies did. */
  | { readonly kind: 'accepted'; readonly rule: RuleName | null; readonly source: SourceVerdict }
  /** A rejected packet is `dropped`. A `redirected` packet gets another destination; see `DescribedPacket.original`. */
  | { readonly kind: 'dropped' | 'redirected'; readonly rule: RuleName }
  /** The verdict depends on this rule, which cannot be decided. */
  | { readonly kind: 'unknown'; readonly rule: RuleName }
  /** No rule that was read stops the packet, but other rules could not be read. */
  | { readonly kind: 'unread'; readonly why: string }

/** What happens to the source address of an accepted packet. */
type SourceVerdict =
  | { readonly kind: 'kept' }
  | { readonly kind: 'unknown'; readonly rule: RuleName }
  | { readonly kind: 'translated'; readonly rule: RuleName; readonly isMasqueraded: boolean; readonly to?: NewSource }

/** The source that a rule names. */
export interface NewSource {
  /** Text form. */
  readonly address: string
  /** True for an assignment, whose reply connection tracking does not translate back. */
  readonly isStateless: boolean
}

/** A pure function: it sends no packet. */
export function firewallVerdict(ruleset: HostRuleset, packet: DescribedPacket): FirewallVerdict {
  return verdictOf(runHooks(HOOKS[packet.direction], ruleset, packet), ruleset, packet)
}

/** A rule or a policy that acts on a packet. */
export interface RuleAction {
  readonly rule: RuleName
  /** The rule of a base chain that leads to it; `null` if that is not known. */
  readonly place: Place | null
}

export interface PacketVerdict {
  readonly verdict: FirewallVerdict
  /** What stops the packet, or may stop it; `null` if nothing does. */
  readonly stop: RuleAction | null
  /** True if `stop` gives the packet another destination. */
  readonly isRedirection: boolean
  /** What changes its source, or may change it; `null` if nothing does. */
  readonly translation: RuleAction | null
}

/** Returns the verdict with the places at which it can be changed. The packet passes over the `skipped` rules. */
export function evaluatePacket(ruleset: HostRuleset, packet: DescribedPacket, skipped = NO_RULES): PacketVerdict {
  return skipped.size === 0 ? verdictsUnder(ruleset)(packet) : evaluate(ruleset, packet, skipped)
}

/** Several checks of doctor ask about the same packets, a dozen for each peer. */
const verdictsUnder = memoizeByObject((ruleset: HostRuleset) =>
  memoizeByObject((packet: DescribedPacket) => evaluate(ruleset, packet, NO_RULES)),
)

function evaluate(ruleset: HostRuleset, packet: DescribedPacket, skipped: ReadonlySet<RuleName>): PacketVerdict {
  const branches = runHooks(HOOKS[packet.direction], ruleset, packet, fieldsOf(packet), skipped)
  const stopped = branches.filter(({ at }) => at !== 'next')
  const last = stopped.length === 0 ? null : furthest(stopped)
  const translated = branches.find(({ translatedBy }) => translatedBy !== null)
  return {
    verdict: verdictOf(branches, ruleset, packet),
    stop: last && { rule: last.decidedBy!, place: last.place },
    isRedirection: last?.at === 'redirect',
    translation: translated ? { rule: translated.translatedBy!, place: translated.translatedAt } : null,
  }
}

const NO_RULES: ReadonlySet<RuleName> = new Set()

/**
 * Returns the verdict of the bridge family on a frame between two ports. The frame is evaluated with and without connection
 * tracking, and with an unknown mark: both depend on br_netfilter.
 */
export function bridgeVerdict(ruleset: HostRuleset, packet: DescribedPacket): FirewallVerdict {
  const branches = [CT_STATES.invalid, CT_STATES[packet.isOpen ? 'established' : packet.state]].flatMap((ctState) =>
    runHooks(BRIDGING, ruleset, packet, { ...fieldsOf(packet), ctState, mark: undefined }),
  )
  return verdictOf(branches, ruleset, packet)
}

function verdictOf(branches: readonly Branch[], ruleset: HostRuleset, packet: DescribedPacket): FirewallVerdict {
  const doubt = undecidedRule(branches, ({ at }) => at)
  if (doubt !== null) return { kind: 'unknown', rule: doubt }
  const { at, decidedBy: rule } = branches[0]!.at === 'next' ? branches[0]! : furthest(branches)
  if (at !== 'next') return { kind: at === 'drop' ? 'dropped' : 'redirected', rule: rule! }
  const unread = ruleset.unread.find(({ family }) => family === packet.family)
  return unread
    ? { kind: 'unread', why: unread.why }
    : { kind: 'accepted', rule, source: sourceVerdict(branches, packet) }
}

/** Returns the mark with which the kernel routes the packet; `undefined` if it depends on a rule that cannot be decided. */
export function routingMark(ruleset: HostRuleset, packet: DescribedPacket): number | undefined {
  const isOutput = packet.direction === 'output'
  // A packet of this host is routed again only after a chain of type route.
  const chains = ruleset.chains.filter(({ type }) => !isOutput || type === 'route')
  const branches = runHooks(isOutput ? ['output'] : ARRIVAL, { ...ruleset, chains }, packet)
  const [mark, ...more] = new Set(branches.map(({ fields }) => fields.mark))
  return mark === undefined || more.length > 0 ? undefined : Number(mark)
}

/** Returns the paths of a packet through the hooks in which its destination can be translated. */
export function branchesBeforeRouting(ruleset: HostRuleset, packet: DescribedPacket): readonly Branch[] {
  return runHooks(packet.direction === 'output' ? ['output'] : ARRIVAL, ruleset, packet)
}

/** What happens to an arriving packet before the kernel routes it. */
export interface EarlyVerdict {
  /** The rule that is certain to drop it, and the hook from which the packet reaches that rule. */
  readonly drop: { readonly rule: RuleName; readonly hook: string | undefined } | null
  /** The source that a rule is certain to give it. */
  readonly source: string | undefined
}

export function verdictBeforeRouting(ruleset: HostRuleset, packet: DescribedPacket): EarlyVerdict {
  const branches = runHooks(ARRIVAL, ruleset, packet)
  const source = newSource(branches, packet)?.address
  if (branches.some(({ at }) => at !== 'drop')) return { drop: null, source }
  const { decidedBy, place } = furthest(branches)
  return { drop: { rule: decidedBy!, hook: ruleset.chains.find(({ name }) => name === place?.chain)?.hook }, source }
}

/** Returns `undefined` unless all branches have got the same address. */
function newSource(branches: readonly Branch[], { family }: DescribedPacket): NewSource | undefined {
  const [address, ...others] = new Set(branches.map(({ translatedBy, fields }) => translatedBy && fields.source))
  if (address == null || others.length > 0) return undefined
  return { address: addressText(address, family), isStateless: branches[0]!.isStateless }
}

function sourceVerdict(branches: readonly Branch[], packet: DescribedPacket): SourceVerdict {
  const doubt = undecidedRule(branches, ({ translatedBy }) => String(translatedBy === null))
  if (doubt !== null) return { kind: 'unknown', rule: doubt }
  const { translatedBy: rule } = branches[0]!
  if (rule === null) return { kind: 'kept' }
  const to = newSource(branches, packet)
  return {
    kind: 'translated',
    rule,
    isMasqueraded: branches.every((branch) => branch.isMasqueraded),
    ...(to && { to }),
  }
}

/** Returns a rule on which the result depends; `null` if all branches have the same result. */
function undecidedRule(branches: readonly Branch[], resultOf: (branch: Branch) => string): RuleName | null {
  const unknown = branches.find(({ at }) => at === 'unknown')
  if (unknown !== undefined) return unknown.decidedBy
  const results = mergeBranches(branches, resultOf)
  if (results.length === 1) return null
  const [choice] = [...results, ...branches].flatMap(({ choices }) => choices)
  // Several undecided rules may lead to each result; then the rule that ends a path is named.
  return (
    choice?.rule ??
    results.flatMap(({ at, decidedBy, translatedBy }) => (at === 'next' ? translatedBy : decidedBy) ?? [])[0]!
  )
}

const ARRIVAL = ['bridge-prerouting', 'bridge-input', 'ingress', 'prerouting']
const DEPARTURE = ['postrouting', 'egress', 'bridge-output', 'bridge-postrouting']
const BRIDGING = ['bridge-prerouting', 'bridge-forward', 'bridge-postrouting']
const HOOKS = {
  input: [...ARRIVAL, 'input'],
  forward: [...ARRIVAL, 'forward', ...DEPARTURE],
  output: ['output', ...DEPARTURE],
} as const

function runHooks(
  hooks: readonly string[],
  ruleset: HostRuleset,
  packet: DescribedPacket,
  fields = fieldsOf(packet),
  skipped = NO_RULES,
): readonly Branch[] {
  const { original } = packet
  const start: Branch = {
    at: 'next',
    fields,
    decidedBy: null,
    translatedBy: null,
    isMasqueraded: false,
    isStateless: false,
    followed: original ? destinationFields({ ...packet, isLocal: packet.direction === 'input' }) : null,
    targets: [],
    choices: [],
    place: null,
    translatedAt: null,
    skipped,
  }
  let branches: readonly Branch[] = [start]
  for (const hook of hooks) {
    const isRouted = !HOOKS.input.includes(hook)
    const device = isRouted ? packet.outputDevice : packet.inputDevice
    const isBridge = hook.startsWith('bridge-')
    if (isBridge && device !== undefined && !ruleset.bridges.includes(device)) continue
    const chains = ruleset.chains.filter(({ hook: own, families, devices }) => {
      if (own !== hook || !families.includes(packet.family)) return false
      return devices === null || device === undefined || devices.includes(device)
    })
    const stages = stagesOf(hook, chains, packet)
    if (stages.length === 0) continue
    // Chains of a bridge see its ports, which the packet does not name.
    const inputDevice = isBridge || hook === 'egress' ? undefined : fields.inputDevice
    // All chains of the output hook see the device of the route that was chosen before NAT.
    const routedDevice = (hook === 'output' ? original?.outputDevice : undefined) ?? packet.outputDevice
    const outputDevice = isBridge ? undefined : isRouted ? routedDevice : ''
    branches = advance(branches, (branch) => runStages(stages, withDevices(branch, inputDevice, outputDevice)))
  }
  return branches
}

/** Most hooks see the same devices as the hook before. */
function withDevices(branch: Branch, inputDevice: string | undefined, outputDevice: string | undefined): Branch {
  const isSame = branch.fields.inputDevice === inputDevice && branch.fields.outputDevice === outputDevice
  return isSame ? branch : changed(branch, { inputDevice, outputDevice })
}

function changed(branch: Branch, fields: Partial<PacketFields>): Branch {
  return { ...branch, fields: { ...branch.fields, ...fields } }
}

/** A function in a hook: a base chain, connection tracking, or address translation. */
interface Stage {
  /** `null` for connection tracking. */
  readonly name: ChainName | null
  readonly priority: number
  readonly run: (branch: Branch) => readonly Branch[]
}

/** NF_IP_PRI_CONNTRACK of linux/netfilter_ipv4.h. */
const CONNTRACK_PRIORITY = -200

function stagesOf(hook: string, chains: readonly BaseChain[], packet: DescribedPacket): Stage[] {
  const { state } = packet
  const ctState = CT_STATES[packet.isOpen ? 'established' : state]
  const stageOf = (chain: BaseChain) => chainStage(chain, state === 'new' ? ctState : CT_STATES.new)
  const stages = chains.filter(({ type }) => type !== 'nat').map(stageOf)
  // The priority of a nat chain orders it only among nat chains (nf_nat_register_fn).
  const nat = chains.filter(({ type }) => type === 'nat').map(stageOf)
  if (nat.length > 0)
    stages.push({ name: nat[0]!.name, priority: natPriority(hook), run: (branch) => runStages(nat, branch) })
  if (state === 'established') stages.push(...replyStages(hook, packet))
  if (!translatesDestination(hook)) return stages
  const track = (branch: Branch) => [
    branch.fields.ctState === CT_STATES.untracked ? branch : changed(branch, { ctState }),
  ]
  return [...stages, { name: null, priority: CONNTRACK_PRIORITY, run: track }]
}

function translatesDestination(hook: string): boolean {
  return hook === 'prerouting' || hook === 'output'
}

/** Connection tracking translates a reply where the nat chains translate a request. */
function replyStages(hook: string, packet: DescribedPacket): Stage[] {
  const { original, restored } = packet
  // No listing shows the order of stages with the same priority, so this one runs just before the others.
  const stage = (run: (branch: Branch) => Branch) => [
    { name: null, priority: natPriority(hook) - 0.5, run: (branch: Branch) => [run(branch)] },
  ]
  if (original && translatesDestination(hook)) return stage((branch) => changed(branch, { ...branch.followed }))
  if (!restored || (hook !== 'postrouting' && hook !== 'input')) return []
  const { source, sourcePort } = fieldsOf({ ...packet, ...restored })
  return stage((branch) => changed(branch, { source, sourcePort, sourceType: undefined }))
}

/** Only the first packet of a connection passes nat chains, until one of them translates it. It has `firstState`. */
function chainStage(chain: BaseChain, firstState: bigint): Stage {
  const { name, priority, type } = chain
  const done = translatesDestination(chain.hook) ? CT_STATUS.dnat : CT_STATUS.snat
  const passes = ({ fields }: Branch) =>
    type !== 'nat' || (fields.ctState === firstState && (fields.ctStatus & done) === 0n)
  return { name, priority, run: (branch) => (passes(branch) ? runChain(chain, branch) : [branch]) }
}

function runStages(stages: readonly Stage[], start: Branch): readonly Branch[] {
  let branches: readonly Branch[] = [start]
  for (const priority of new Set(stages.map((stage) => stage.priority).sort((a, b) => a - b))) {
    const equals = stages.filter((stage) => stage.priority === priority)
    branches = advance(branches, (branch) => runInAnyOrder(equals, branch))
  }
  return branches
}

/** Most stages of one priority whose orders are all tried. */
const MAX_PERMUTED = 5

/** No listing shows the order of stages with the same priority. It matters only if one of them changes the packet. */
function runInAnyOrder(stages: readonly Stage[], start: Branch): readonly Branch[] {
  const changes = (end: Branch) =>
    end.at === 'redirect' || (end.at === 'next' && branchState(end) !== branchState(start))
  if (stages.length === 1 || !stages.some(({ run }) => run(start).some(changes))) {
    return stages.reduce<readonly Branch[]>((branches, { run }) => advance(branches, run), [start])
  }
  const rule = { ...stages[0]!.name!, position: null, text: 'its order among chains of the same priority' }
  if (stages.length > MAX_PERMUTED) return [{ ...start, at: 'unknown', decidedBy: rule, place: null }]
  return stages.flatMap((first) => {
    const rest = stages.filter((stage) => stage !== first)
    return advance(first.run(choose(start, rule)), (branch) => runInAnyOrder(rest, branch))
  })
}

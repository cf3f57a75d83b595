// Finds out by trying which programs can write the rules of one family on this kernel, and which parts of the rules they must
// leave out. The daemon tries its real rules once the usual way has failed; `doctor` tries them in an empty namespace.
//
// A list of modules cannot tell: a part may be built in, a container sees no modules, and the two variants of iptables need
// different ones. Nor can `iptables-restore --test`, which passes no rule to the kernel.
import { FlanneletteError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { type InNamespace, isInstalled } from '../command.ts'
import { featureRemedy, KERNEL_FEATURES, type KernelFeatureName } from '../kernel-features.ts'
import { Iptables } from './iptables.ts'
import type { OptionalPart } from './iptables-text.ts'
import { Nftables } from './nftables.ts'
import { KernelRefusal, lacksNfTables } from './program-failure.ts'
import type { Firewall, FirewallMode, FirewallSettings, RuleSet, RuleSetName } from './rules.ts'

/** Rule sets, and the program that writes them. */
export interface Placement {
  readonly firewall: Firewall
  readonly wanted: readonly RuleSet[]
}

/** A rule set that no program can write. */
interface RefusedSet {
  readonly set: RuleSet
  readonly feature: KernelFeatureName
  /** The program that the host or the network config has selected. */
  readonly program: string
  readonly error: FlanneletteError
}

export interface Arrangement {
  readonly placements: readonly Placement[]
  readonly refused: readonly RefusedSet[]
  /** What the kernel lacks although the placements work. */
  readonly avoided: readonly KernelFeatureName[]
}

export interface ArrangementRequest extends FirewallSettings {
  readonly mode: FirewallMode
  readonly family: IpFamily
  /** The rule sets of that family. */
  readonly wanted: readonly RuleSet[]
  readonly where: InNamespace
  /** Writes the rules, or rejects. */
  readonly write: (placement: Placement) => Promise<void>
}

/** `nft`, or the suffix of the name of iptables. */
type Program = 'nft' | '' | '-nft' | '-legacy'

/** No entry follows one that contains it, so the first that works leaves out only what the kernel refuses. */
const OMISSIONS: readonly (readonly OptionalPart[])[] = [
  [],
  ['comment'],
  ['mark'],
  ['comment', 'mark'],
  ['random-fully'],
  ['comment', 'random-fully'],
  ['mark', 'random-fully'],
  ['comment', 'mark', 'random-fully'],
]

const NEEDED_FEATURES: Readonly<Record<IpFamily, Readonly<Record<RuleSetName, KernelFeatureName>>>> = {
  ipv4: { masquerade: 'nat', forward: 'filter' },
  ipv6: { masquerade: 'ipv6-nat', forward: 'ipv6-filter' },
}

/**
 * The selected program keeps each rule set that it can write, because a forward rule has an effect only on the policy of
 * the same variant. The other programs get the rest.
 * @throws FlanneletteError if the selected program fails for another reason than the kernel, such as a held lock
 */
export async function arrangeRules(request: ArrangementRequest): Promise<Arrangement> {
  const selected: Program = request.mode === 'nftables' ? 'nft' : ''
  const first = await placeMost(selected, request.wanted, request)
  const placed = first.placed === null ? [] : [first.placed]
  const isLeft = (set: RuleSet) => !placed.some(({ wanted }) => wanted.includes(set))
  const avoided = new Set<KernelFeatureName>(first.placed?.omitted)
  if (first.refusal === null) return { placements: placed, refused: [], avoided: [...avoided] }

  const { refusal } = first
  for (const program of await otherPrograms(selected, request)) {
    const left = request.wanted.filter(isLeft)
    if (left.length === 0) break
    // A substitute that fails for any reason is passed over: the operator has not asked for it.
    const next = await placeMost(program, left, request).catch(() => null)
    if (next?.placed == null) continue
    placed.push(next.placed)
    avoided.add(await lackOfSelected(next.placed.wanted, refusal, request))
    for (const part of next.placed.omitted) avoided.add(part)
  }
  const { program } = firewallFor(selected, [], request)
  const refused = request.wanted.filter(isLeft).map((set) => refusedSet(set, program, refusal))
  return { placements: placed, refused, avoided: [...avoided] }
}

interface ArrangementResult {
  readonly placed: (Placement & { readonly omitted: readonly OptionalPart[] }) | null
  /** The last refusal of a rule set that is not placed; `null` if all are. */
  readonly refusal: KernelRefusal | null
}

/** Tries both rule sets, and then each alone. One placement at most results: a program removes the set that it is not given. */
async function placeMost(
  program: Program,
  sets: readonly RuleSet[],
  request: ArrangementRequest,
): Promise<ArrangementResult> {
  const selections = sets.length === 1 ? [sets] : [sets, ...sets.map((set) => [set])]
  let refusal: KernelRefusal | null = null
  for (const wanted of selections) {
    const outcome = await placeAll(program, wanted, request)
    if (outcome.placed !== null) return { placed: outcome.placed, refusal }
    refusal = outcome.refusal
  }
  return { placed: null, refusal }
}

async function placeAll(
  program: Program,
  wanted: readonly RuleSet[],
  request: ArrangementRequest,
): Promise<ArrangementResult> {
  const masquerades = wanted.some(({ name }) => name === 'masquerade')
  const isInRules = (part: OptionalPart) => {
    if (program === 'nft') return false
    if (part === 'random-fully') return masquerades && request.randomFully === true
    return part === 'comment' || masquerades
  }
  let refusal: KernelRefusal | null = null
  for (const omitted of OMISSIONS.filter((parts) => parts.every(isInRules))) {
    const placement = { firewall: firewallFor(program, omitted, request), wanted, omitted }
    try {
      await request.write(placement)
      return { placed: placement, refusal: null }
    } catch (error) {
      if (!(error instanceof KernelRefusal)) throw error
      refusal = error
      if (!error.concernsRules) break
    }
  }
  return { placed: null, refusal }
}

function firewallFor(program: Program, omitted: readonly OptionalPart[], request: ArrangementRequest): Firewall {
  const { family, where, randomFully = false, instance = 1 } = request
  if (program === 'nft') return new Nftables({ randomFully, instance, families: [family] }, where)
  return new Iptables(family, { randomFully, instance, alternative: program, omitted }, where)
}

/** Returns the installed programs besides the selected one, each variant once. */
async function otherPrograms(selected: Program, request: ArrangementRequest): Promise<Program[]> {
  const variant = await hostVariant(request)
  const programs: readonly Program[] = ['', '-nft', '-legacy', 'nft']
  return programs
    .filter((program) => program !== selected && program !== `-${variant}`)
    .filter((program) => isInstalled(firewallFor(program, [], request).program))
}

/** Resolves with `null` if iptables is missing, or fails before it prints its version, as iptables-nft does without nf_tables. */
function hostVariant({ family, where }: ArrangementRequest): Promise<'nft' | 'legacy' | null> {
  return new Iptables(family, {}, where).variant().catch(() => null)
}

/** Returns what the selected program misses, given that another one can write these rule sets. */
async function lackOfSelected(
  moved: readonly RuleSet[],
  refusal: KernelRefusal,
  request: ArrangementRequest,
): Promise<KernelFeatureName> {
  if (lacksNfTables(refusal.message)) return 'nftables'
  if (request.mode === 'iptables' && (await hostVariant(request)) === 'legacy') return 'legacy-tables'
  if (moved.some(({ name }) => name === 'forward')) return 'nftables'
  return request.mode === 'nftables' ? 'nft-nat' : 'nft-compat'
}

function refusedSet(set: RuleSet, program: string, cause: KernelRefusal): RefusedSet {
  const feature = NEEDED_FEATURES[set.family][set.name]
  const message = `this kernel has no ${KERNEL_FEATURES[feature].feature} that an installed program can use (${cause.message})`
  const error = new FlanneletteError('host-command', message, { remedy: featureRemedy(feature), cause })
  return { set, feature, program, error }
}

// Finds out by trying which programs can write the rules of one family on this kernel, and which parts of the rules they must
// leave out. The daemon tries its real rules once the usual way has failed; `doctor` tries them in an empty namespace.
//
// A list of modules cannot tell: a part may be built in, a container sees no modules, and the two variants of iptables need
// different ones. Nor can `iptables-restore --test`, which passes no rule to the kernel.
import { FlanneletteError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import type { InNamespace } from '../command.ts'
import { featureRemedy, KERNEL_FEATURES, type KernelFeatureName } from '../kernel-features.ts'
import { type Alternative, Iptables } from './iptables.ts'
import type { OptionalPart } from './iptables-text.ts'
import { Nftables } from './nftables.ts'
import { KernelRefusal, lacksNfTables } from './program-failure.ts'
import { firstAccepted, installedPrograms } from './program-search.ts'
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

type Program = 'nft' | Alternative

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
  const { mode, family, where } = request
  const selected: Program = mode === 'nftables' ? 'nft' : ''
  const placed: Placed[] = []
  const left = () => request.wanted.filter((set) => !placed.some(({ wanted }) => wanted.includes(set)))
  const refusal = await placeMost(selected, request.wanted, placed, request)
  if (refusal === null) return { placements: placed, refused: [], avoided: placed.flatMap(({ omitted }) => omitted) }

  const ofSelected = placed.length
  const programs = await installedPrograms(family, 'iptables', where)
  for (const other of programs.map((program) => (program === 'nft' ? program : program.alternative))) {
    // A substitute that fails for any reason is passed over: the operator has not asked for it.
    if (other !== selected && left().length > 0) await placeMost(other, left(), placed, request).catch(() => null)
  }
  const isHostLegacy = programs.some((each) => each !== 'nft' && each.alternative === '' && each.variant === 'legacy')
  const avoided = placed.flatMap<KernelFeatureName>(({ wanted, omitted }, index) =>
    index < ofSelected ? omitted : [lackOfSelected(wanted, refusal, mode, isHostLegacy), ...omitted],
  )
  const { program } = firewallFor(selected, [], request)
  const refused = left().map((set) => refusedSet(set, program, refusal))
  return { placements: placed, refused, avoided: [...new Set(avoided)] }
}

interface Placed extends Placement {
  readonly omitted: readonly OptionalPart[]
}

/**
 * Tries both rule sets, and then each alone. It adds one placement at most: a program removes the set that it is not given.
 * Resolves with the last refusal of a rule set that is not placed; `null` if all are.
 */
async function placeMost(
  program: Program,
  sets: readonly RuleSet[],
  placed: Placed[],
  request: ArrangementRequest,
): Promise<KernelRefusal | null> {
  const selections = sets.length === 1 ? [sets] : [sets, ...sets.map((set) => [set])]
  const forms = selections.flatMap((wanted) =>
    omissionsFor(program, wanted, request).map((omitted) => ({ wanted, omitted })),
  )
  const refusals = new Map<readonly RuleSet[], KernelRefusal>()
  const write = async (_: Program, { wanted, omitted }: Omit<Placed, 'firewall'>) => {
    if (refusals.get(wanted)?.concernsRules === false) throw refusals.get(wanted)
    const placement = { firewall: firewallFor(program, omitted, request), wanted, omitted }
    await request.write(placement).catch((error: unknown) => {
      if (error instanceof KernelRefusal) refusals.set(wanted, error)
      throw error
    })
    refusals.delete(wanted)
    placed.push(placement)
  }
  await firstAccepted([program], () => forms, write).catch((error: unknown) => {
    if (!(error instanceof KernelRefusal)) throw error
  })
  return [...refusals.values()].at(-1) ?? null
}

function omissionsFor(program: Program, wanted: readonly RuleSet[], { randomFully }: ArrangementRequest) {
  const masquerades = wanted.some(({ name }) => name === 'masquerade')
  const isInRules = { comment: true, mark: masquerades, 'random-fully': masquerades && randomFully }
  return OMISSIONS.filter((parts) => parts.every((part) => program !== 'nft' && isInRules[part]))
}

function firewallFor(program: Program, omitted: readonly OptionalPart[], request: ArrangementRequest): Firewall {
  const { family, where, randomFully = false, instance = 1 } = request
  if (program === 'nft') return new Nftables({ randomFully, instance, families: [family] }, where)
  return new Iptables(family, { randomFully, instance, alternative: program, omitted }, where)
}

/** Returns what the selected program misses, given that another one can write these rule sets. */
function lackOfSelected(
  moved: readonly RuleSet[],
  refusal: KernelRefusal,
  mode: FirewallMode,
  isHostLegacy: boolean,
): KernelFeatureName {
  if (lacksNfTables(refusal.message)) return 'nftables'
  if (mode === 'iptables' && isHostLegacy) return 'legacy-tables'
  if (moved.some(({ name }) => name === 'forward')) return 'nftables'
  return mode === 'nftables' ? 'nft-nat' : 'nft-compat'
}

function refusedSet(set: RuleSet, program: string, cause: KernelRefusal): RefusedSet {
  const feature = NEEDED_FEATURES[set.family][set.name]
  const message = `this kernel has no ${KERNEL_FEATURES[feature].feature} that an installed program can use (${cause.message})`
  const error = new FlanneletteError('host-command', message, { remedy: featureRemedy(feature), cause })
  return { set, feature, program, error }
}

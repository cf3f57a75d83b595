// Finds the rules that change the source of packets between pods, each with its remedy. No remedy deletes a rule, which
// other traffic may need.

import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { describePacket, type NeededPacket } from '../../packet.ts'
import { withoutAccessRules } from '../access/access-names.ts'
import { describeRule, type HostRuleset } from '../verdict/ruleset.ts'
import { evaluatePacket, type RuleAction } from '../verdict/verdict.ts'
import { acceptSteps } from './accept-rules.ts'
import { isManager } from './managers.ts'
import { ownerOf } from './owners.ts'
import { type Passage, passagesOf } from './passage.ts'

export interface Masquerading {
  /** What happens to the first of the flows, as a clause. */
  readonly cause: string
  readonly remedy: Remedy
  readonly flows: readonly NeededPacket[]
}

/** Returns one entry for each rule. A pure function. */
export function findMasquerading(flows: readonly NeededPacket[], ruleset: HostRuleset): Masquerading[] {
  const evaluated = flows.flatMap((flow) => {
    const { verdict, translation } = evaluatePacket(withoutAccessRules(ruleset), flow.packet)
    if (verdict.kind !== 'accepted' || verdict.source.kind === 'kept') return []
    const rule = describeRule(verdict.source.rule)
    const to = verdict.source.kind === 'translated' ? verdict.source.to : undefined
    return { flow, rule, to, isCertain: verdict.source.kind === 'translated', translation: translation! }
  })
  return [...new Set(evaluated.map(({ rule }) => rule))].map((rule) => {
    const same = evaluated.filter((match) => match.rule === rule)
    const { flow, to, isCertain, translation } = same[0]!
    const what = describePacket(flow.packet)
    const flows = same.map((one) => one.flow)
    if (!isCertain) {
      const remedy = step(
        'Capture such packets, and check their source address.',
        sh`tcpdump -ni ${flow.packet.outputDevice ?? 'any'}`,
      )
      return { cause: `it is not known whether ${what} keeps its source: cannot evaluate ${rule}`, remedy, flows }
    }
    const owner = ownerOf(translation.rule)
    const whose = owner === undefined ? '' : `, a rule of ${owner.name}`
    const cause = to?.isStateless
      ? `${what} gets the source ${to.address} from ${rule}${whose}`
      : `${what} is masqueraded by ${rule}${whose}: pods see the host's address as the sender`
    return { cause, remedy: owner?.withoutMasquerading ?? exemption(flows, translation, ruleset), flows }
  })
}

function exemption(flows: readonly NeededPacket[], { rule, place }: RuleAction, { chains }: HostRuleset): Remedy {
  const owner = ownerOf(rule)
  const advice = `Exempt packets to ${flows[0]!.network ?? 'pods'} from masquerading`
  if (isManager(owner)) return `${advice} in the settings of ${owner!.name}.`
  if (flows.some(({ isBridgeAssumed }) => isBridgeAssumed)) return `${advice}.`
  const chain = chains.find(({ name }) => name === place?.chain)
  // The packets pass already, and kernels before 5.5 do not show their input device after routing.
  const passages = passagesOf(flows).map((passage) => ({ ...passage, inputDevice: undefined }))
  const textOf = ({ outputDevice }: Passage) => `${advice} on ${outputDevice}.`
  return (chain && acceptSteps(passages, { ...chain, index: place!.index }, textOf)) ?? `${advice}.`
}

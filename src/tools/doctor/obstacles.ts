// What stops flows on this host, as findings for `doctor` and `ping`: one for each rule or route, however many flows meet it.

import { shellCommand } from '../../base/shell-command.ts'
import { pluralize } from '../../base/text.ts'
import { findObstacles, type Obstacle } from '../../host/firewall/remedy/obstacles.ts'
import { describeRule, type HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { misroutingOf } from '../../host/flow-routing.ts'
import type { Flow } from '../../host/flows.ts'
import { error, type Finding, note, unreadable, warning } from './finding.ts'

/**
 * Returns an error where the firewall stops packets, a warning where that is not known, and a note where a rule drops
 * some packets on purpose.
 */
export function firewallObstacles(flows: readonly Flow[], ruleset: HostRuleset): Finding[] {
  // The kernel chooses the source of a packet from this host to a pod: such a flow has only its route judged.
  const judged = flows.filter(({ kind, packet }) => kind !== 'pods' || packet.direction === 'forward')
  return findObstacles(judged, ruleset).flatMap((obstacle) =>
    onePerCause(obstacle.flows, () => ['', findingOf(obstacle)]),
  )
}

function findingOf({ kind, cause, command, advice, rule, isRedirection, flows: [flow] }: Obstacle): Finding {
  if (kind === 'fault') {
    const ofRule = rule && { rule: describeRule(rule), ...(isRedirection && { isRedirection }) }
    return { ...error(cause, command ?? advice), ...ofRule }
  }
  if (kind === 'intended') return note(cause, advice)
  if (kind === 'unread') return unreadable(`firewall: ${cause}`)
  const client = flow!.kind === 'store' ? 'another host' : 'a pod'
  const test =
    flow!.kind === 'tunnel' ? shellCommand('flannelette', 'ping', flow!.peer ?? 'NODE') : `a connection from ${client}`
  return warning(
    cause,
    `test it with ${test}, or ${command === null ? advice : `accept these packets first: ${command}`}`,
  )
}

/**
 * Returns an error where the kernel routes packets wrongly, and a warning where it may.
 * @param answers by public address, whether a probed peer answers through the tunnel; this shows if a detour works
 */
export function routeObstacles(
  flows: readonly Flow[],
  answers: ReadonlyMap<string | undefined, boolean> = new Map(),
): Finding[] {
  // Of the peers behind one detour, the first decides.
  const inOrder = [true, false, undefined].flatMap((answer) => flows.filter(({ peer }) => answers.get(peer) === answer))
  return onePerCause(inOrder, (flow) => {
    const found = misroutingOf(flow)
    if (found === null) return null
    const { effect, rule, cause, remedy } = found
    const key = `${flow.kind} ${flow.packet.family} ${effect} ${rule?.priority} ${flow.routing?.route}`
    if (effect === 'lost') return [key, error(cause, remedy)]
    const answer = answers.get(flow.peer)
    if (effect === 'unknown' || answer === undefined) return [key, warning(cause, remedy)]
    return [key, answer ? note(`${cause}; the peer answers`) : error(`${cause}; the peer does not answer`, remedy)]
  })
}

/** Keeps the first finding for each key, and counts the other peers that it affects. Errors come first. */
export function onePerCause(
  flows: readonly Flow[],
  judge: (flow: Flow) => readonly [key: string, finding: Finding] | null,
): Finding[] {
  const causes = new Map<string, { finding: Finding; family: string; peers: Set<string | undefined> }>()
  for (const flow of flows) {
    const [key, finding] = judge(flow) ?? []
    if (key === undefined || finding === undefined) continue
    const first = causes.get(key) ?? { finding, family: flow.packet.family, peers: new Set() }
    // A peer has an address in each family, and counts once.
    if (first.family === flow.packet.family && flow.kind !== 'local') first.peers.add(flow.peer)
    causes.set(key, first)
  }
  const findings = [...causes.values()].map(({ finding, peers }) => {
    if (peers.size <= 1 || finding.remedy === null) return finding
    return { ...finding, message: `${finding.message}; the same for ${pluralize(peers.size - 1, 'other peer')}` }
  })
  return findings.sort((a, b) => Number(b.severity === 'error') - Number(a.severity === 'error'))
}

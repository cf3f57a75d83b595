// What an action has led to, in words.
import { hasFailed, journeyOf } from '../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { journeyVerdictText } from '../../tools/trace/view/journey-text.ts'
import type { Texts } from '../texts/languages.ts'
import { actionText } from './action-text.ts'
import type { Send } from './scenario.ts'
import type { SendReport, Transit } from './simulated-cluster.ts'
import { journeysOf } from './simulated-trip.ts'

export interface ActionOutcome {
  /** The action, and for traffic what its sender and a trace would show. */
  readonly text: string
  readonly succeeded: boolean
}

export function outcomeOfSend(send: Send, report: SendReport, names: AddressNames, texts: Texts): ActionOutcome {
  const { transits, completed } = report
  const { outcomes } = texts.simulation
  const { count = 1 } = send
  const succeeded = completed === count
  const single = succeeded ? outcomes.answered : outcomes.noAnswer
  const clauses = [count > 1 ? outcomes.someAnswered(completed, count) : single]
  if (transits.every(({ traces }) => traces.length === 0)) clauses.push(outcomes.noTunnel)
  if (!succeeded) clauses.push(...firstFailure(transits, names, texts))
  return { text: texts.terms.labelled(actionText(send, texts), outcomes.clauses(clauses)), succeeded }
}

function firstFailure(transits: readonly Transit[], names: AddressNames, texts: Texts): string[] {
  const { discards, outcomes } = texts.simulation
  for (const transit of transits) {
    const { stackDiscard, underlayDiscard, traces } = transit
    if (stackDiscard !== undefined) return [stackDiscard.explain(discards).text]
    const leg = texts.why.words.legs[transit.leg]
    // A kernel's VTEP is judged by the engine that stands for it.
    const [sent, ...arrivals] = traces
    const journeys =
      sent === undefined ? [] : [journeyOf([sent, ...arrivals.slice(0, 1)], true), ...journeysOf(transit)]
    const failed = journeys.find(hasFailed)
    if (failed !== undefined) return [outcomes.failure(leg, journeyVerdictText(failed, names, texts.engine.trace))]
    if (underlayDiscard !== undefined) return [texts.terms.labelled(leg, underlayDiscard.explain(discards).text)]
  }
  return []
}

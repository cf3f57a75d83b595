// What an action has led to, in words.
import { journeyOf } from '../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { journeyVerdictText } from '../../tools/trace/view/journey-text.ts'
import type { Texts } from '../texts/languages.ts'
import { actionText } from './action-text.ts'
import type { Send } from './scenario.ts'
import { isDropped, type SendReport, type Transit } from './transit.ts'

export interface ActionResult {
  /** The action, and for traffic what its sender and a trace would show. */
  readonly text: string
  readonly succeeded: boolean
}

export function resultOfSend(send: Send, report: SendReport, names: AddressNames, texts: Texts): ActionResult {
  const { transits, completed, isComplete: succeeded } = report
  const { outcomes } = texts.simulation
  const { count = 1 } = send
  const single = succeeded ? outcomes.answered : outcomes.noAnswer
  const clauses = [count > 1 ? outcomes.someAnswered(completed, count) : single]
  if (transits.every(({ traces }) => traces.length === 0)) clauses.push(outcomes.noTunnel)
  const dropped = succeeded ? undefined : transits.find(isDropped)
  if (dropped !== undefined && !dropped.isOutside) clauses.push(failureText(dropped, names, texts))
  return { text: texts.terms.labelled(actionText(send, texts), outcomes.clauses(clauses)), succeeded }
}

/** Of a packet that ends in its tunnel, tells what a trace shows. A kernel's VTEP is evaluated by the engine that stands for it. */
function failureText(transit: Transit, names: AddressNames, texts: Texts): string {
  const { discards, outcomes } = texts.simulation
  const leg = texts.why.words.legs[transit.leg]
  const [sent, ...arrived] = transit.traces
  if (transit.explanation === undefined || transit.datagram !== null) {
    return outcomes.failure(leg, journeyVerdictText(journeyOf([sent!, ...arrived], true), names, texts.engine.trace))
  }
  const { text } = transit.explanation(discards)
  return transit.path.location.place === 'underlay' ? texts.terms.labelled(leg, text) : text
}

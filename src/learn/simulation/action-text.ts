// Actions, their results and settings in words.

import { journeyOf } from '../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { journeyVerdictText } from '../../tools/trace/view/journey-text.ts'
import type { Texts } from '../../tools/web/texts/languages.ts'
import type { Action, HostSettings, LeaseFields, LinkSettings, Send } from './scenario.ts'
import { isDropped, type SendReport, type Transit } from './transit.ts'

type Settings = HostSettings & LeaseFields & LinkSettings

export interface ActionResult {
  /** The action, and for traffic what its sender and a trace would show. */
  readonly text: string
  readonly succeeded: boolean
}

/** Returns `MTU 1400`, `5 % lost`, … for the settings that are present. */
export function settingTexts(settings: Partial<Settings>, { simulation }: Texts): string[] {
  return Object.entries(settings).flatMap(([key, value]) => simulation.settings[key as keyof Settings]?.(value) ?? [])
}

/** Returns one line: `ping pod1.1 → pod2.1, 84 bytes`. */
export function actionText(action: Action, texts: Texts): string {
  const { actions } = texts.simulation
  const changed = (subject: string, settings: Partial<Settings>) =>
    texts.terms.labelled(subject, texts.terms.list(settingTexts(settings, texts)) || actions.noChange)
  const hosts = (name: string) => (name === '*' ? actions.allHosts : name)
  switch (action.kind) {
    case 'send':
      return sendText(action, texts)
    case 'configure':
      return changed(action.host, action)
    case 'edit-lease':
      return changed(actions.leaseOf(action.host), action)
    case 'expire-lease':
      return actions.expires(action.host)
    case 'renew-lease':
      return actions.renews(action.host)
    case 'link':
      return changed(`${hosts(action.from)} → ${hosts(action.to)}`, action)
    case 'pod-source':
      return actions.sendsFrom(action.pod, action.address)
  }
}

const PROTOCOLS = { icmp: 'ping', tcp: 'TCP', udp: 'UDP' } as const
const TCP_HEADERS_BYTES = 40

function sendText(send: Send, { simulation: { actions }, engine }: Texts): string {
  const { protocol, from, to, sizeBytes, count = 1, mayFragment = false } = send
  const size = protocol === 'tcp' && sizeBytes <= TCP_HEADERS_BYTES ? actions.handshake : engine.trace.bytes(sizeBytes)
  return actions.send(`${count > 1 ? `${count} × ` : ''}${PROTOCOLS[protocol]} ${from} → ${to}`, size, mayFragment)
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

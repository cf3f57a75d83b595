// The answer of `why` in one plain sentence. The obstacle's own words, with its rule or route, are a detail below it.
import type { DropReason } from '../../../dataplane/index.ts'
import type { Diagnosis } from '../../base/diagnosis.ts'
import type { Decision } from './course.ts'
import type { WhyAnswer } from './walk.ts'
import { legOf, WHY_WORDS } from './wording.ts'

/** `packet` is `the request` or `the reply`. */
type Phrase = (where: string, packet: string) => string

/** By step, for a decision that stops the packet. */
const STOPS: Readonly<Record<string, Phrase>> = {
  firewall: (where, packet) => `a firewall rule on ${where} drops ${packet}`,
  route: (where, packet) => `the routes of ${where} do not let ${packet} through`,
  forwarding: (where, packet) => `${where} does not forward packets, so ${packet} ends there`,
  neighbour: (where, packet) => `${where} does not have the right MAC address for the next hop of ${packet}`,
  fdb: (where, packet) => `${where} does not know to which host it must send ${packet}`,
  daemon: (where, packet) => `the daemon on ${where} does not forward, so ${packet} ends there`,
  device: (where, packet) => `a network device of ${where} cannot pass ${packet}`,
  size: (where, packet) => `${packet} is too large for ${where}`,
  fault: (_where, packet) => `a fault of the lab drops ${packet} between the hosts`,
  deliver: (where, packet) => `${packet} reaches ${where}, which does not accept it`,
}

/** By reason, for a packet that the tunnel drops. */
const DROPS: Readonly<Partial<Record<DropReason, Phrase>>> = {
  'no-route': (where, packet) => `${where} knows no host that holds the destination of ${packet}`,
  'too-big': (where, packet) => `${packet} is too large for the tunnel of ${where}`,
  'vni-unknown': (where, packet) => `${where} drops ${packet}, because the two hosts use different VNIs`,
  'unknown-peer': (where, packet) => `${where} drops ${packet}, because it knows no lease of the sending host`,
  'inner-source-spoofed': (where, packet) =>
    `${where} drops ${packet}, because its source address is not in the subnet of the sending host`,
  'inner-destination-mac': (where, packet) =>
    `${where} drops ${packet}, because the sending host has a wrong MAC address for ${where}`,
}

/** By step, for a decision that may stop the packet. */
const DOUBTS: Readonly<Record<string, Phrase>> = {
  firewall: (where, packet) => `a firewall rule on ${where} may drop or change ${packet}`,
  fault: (_where, packet) => `a fault of the lab may drop ${packet} between the hosts`,
}

/** `from` and `to` name the ends as the operator did. */
export function diagnoseWhy({ verdict, obstacle, legs }: WhyAnswer, from: string, to: string): Diagnosis {
  if (verdict === 'yes') {
    return { sign: 'good', sentence: `Yes: a packet from ${from} reaches ${to}, and the reply comes back.`, next: null }
  }
  if (obstacle === null) {
    const sentence = 'Not here: nothing on this host stops the request or its reply. The other hosts were not read.'
    return { sign: 'good', sentence, next: WHY_WORDS.askOthers }
  }
  const where = obstacle.where === 'link' ? 'a link' : obstacle.where
  const packet = `the ${legOf(obstacle, legs).name}`
  const next = obstacle.remedy || null
  if (verdict === 'no') return { sign: 'bad', sentence: `No: ${stopPhrase(obstacle)(where, packet)}.`, next }
  const doubt = DOUBTS[obstacle.step]?.(where, packet) ?? `${packet} may be lost at ${where}`
  return { sign: '?', sentence: `Not sure: ${doubt}.`, next }
}

function stopPhrase({ step, reason }: Decision): Phrase {
  return DROPS[reason as DropReason] ?? STOPS[step] ?? ((where, packet) => `${packet} is dropped at ${where}`)
}

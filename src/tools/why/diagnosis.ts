// The response of `why` in one plain sentence. The text of a firewall rule is a detail below it.

import type { Diagnosis } from '../../base/diagnosis.ts'
import type { DropCause } from './hops/hop.ts'
import type { Decision } from './path.ts'
import { FLANNELD_STEP } from './routing.ts'
import { SERVICE_STEP } from './services.ts'
import { NAME_STEP } from './shared-names.ts'
import { endpointsWith } from './verdict.ts'
import type { WhyResult } from './walk.ts'
import { affectedLeg, nextStepOf } from './wording.ts'

/** `packet` is `the request` or `the reply`. */
type Phrase = (where: string, packet: string) => string

/** The steps whose text is a clause that names a device, a route or an entry. */
const QUOTED_STEPS = ['address', 'bridge', 'device', 'fdb', 'neighbour', 'route']

/** By step, for a decision that drops the packet. */
const DROPS_BY_STEP: Readonly<Record<string, Phrase>> = {
  firewall: (where, packet) => `a firewall rule on ${where} drops ${packet}`,
  daemon: (where, packet) => `the daemon on ${where} does not forward, so ${packet} ends there`,
  size: (where, packet) => `${packet} is too large for ${where}`,
  fault: (_where, packet) => `a fault of the lab drops ${packet} between the hosts`,
  deliver: (where, packet) => `${packet} reaches ${where}, which does not accept it`,
}

/** By drop cause, where that says more than the step. */
const DROPS_BY_CAUSE: Readonly<Partial<Record<DropCause, Phrase>>> = {
  'not-forwarding': (where, packet) => `${where} does not forward packets, so ${packet} ends there`,
  'reverse-path': (where, packet) => `the reverse path filter (rp_filter) of ${where} drops ${packet}`,
  ttl: (where, packet) => `the TTL of ${packet} runs out at ${where}`,
  unasked: () => 'the request arrives, but its reply is not translated back, so the sender does not accept it',
  'no-route': (where, packet) => `${where} has no usable lease for the destination of ${packet}`,
  'too-big': (where, packet) => `${packet} is too large for the tunnel of ${where}`,
  'vni-unknown': (where, packet) => `${where} drops ${packet}, because the two hosts use different VNIs`,
  'unknown-peer': (where, packet) => `${where} drops ${packet}, because it has no usable lease of the sending host`,
  'inner-source-spoofed': (where, packet) =>
    `${where} drops ${packet}, because its source address is not in the subnet of the sending host`,
  'inner-destination-mac': (where, packet) =>
    `${where} drops ${packet}, because the sending host has a wrong MAC address for ${where}`,
}

/** By step, for a decision that may drop the packet. */
const DOUBTS: Readonly<Record<string, Phrase>> = {
  firewall: (where, packet) => `a firewall rule on ${where} may drop or change ${packet}`,
  fault: (_where, packet) => `a fault of the lab may drop ${packet} between the hosts`,
}

/** `from` and `to` name the ends as the operator did. */
export function diagnoseWhy(result: WhyResult, from: string, to: string): Diagnosis {
  const { verdict, obstacle, legs, endpoints, diagnosis } = result
  if (diagnosis !== undefined) return diagnosis
  if (verdict === 'yes') {
    return { sign: 'good', sentence: `Yes: a packet from ${from} reaches ${to}, and the reply comes back.`, next: null }
  }
  if (obstacle === null) {
    const sentence = 'Not here: nothing on this host stops the request or its reply. The other hosts were not read.'
    return { sign: 'good', sentence, next: nextStepOf(legs) }
  }
  const where = obstacle.where === 'link' ? 'a link' : obstacle.where
  const packet = `the ${affectedLeg(obstacle, legs)}`
  const next = obstacle.remedy || null
  if (verdict === 'no') return { sign: 'bad', sentence: `No: ${dropPhrase(obstacle)(where, packet)}.`, next }
  if (endpoints !== undefined && obstacle.result === 'stopped') {
    const failures = endpointsWith(endpoints, 'no').length
    const share = `${failures} of the ${endpoints.others.length + 1} endpoints of ${to} ${failures === 1 ? 'fails' : 'fail'}`
    const sentence = `Not always: ${share}. For ${endpoints.followed}, ${dropPhrase(obstacle)(where, packet)}.`
    return { sign: 'bad', sentence, next }
  }
  return { sign: '?', sentence: `Not sure: ${doubtPhrase(obstacle)(where, packet)}.`, next }
}

function doubtPhrase({ step, text }: Decision): Phrase {
  if (step === SERVICE_STEP || step === NAME_STEP) return () => text
  const reason = QUOTED_STEPS.includes(step) ? `, because ${text}` : ''
  return DOUBTS[step] ?? ((where, packet) => `${packet} may be lost at ${where}${reason}`)
}

function dropPhrase({ step, reason, cause, text }: Decision): Phrase {
  if ([FLANNELD_STEP, SERVICE_STEP, NAME_STEP].includes(step)) return () => text
  const known = DROPS_BY_CAUSE[cause ?? (reason as DropCause)] ?? DROPS_BY_STEP[step]
  if (known !== undefined) return known
  if (QUOTED_STEPS.includes(step)) return (where, packet) => `${packet} is lost at ${where}, because ${text}`
  return (where, packet) => `${packet} is dropped at ${where}`
}

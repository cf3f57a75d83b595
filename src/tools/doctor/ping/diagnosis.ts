// The result of `ping` in one plain sentence, from the first step that did not pass.

import { formatAddress } from '../../../../dataplane/index.ts'
import type { Diagnosis } from '../../../base/diagnosis.ts'
import { findingsThatBlock, type NodeView } from '../../node/node-view.ts'
import { leaseSubnets } from '../../node/path.ts'
import type { Target } from '../../node/target.ts'
import { describeLoss } from './loss.ts'
import type { StepName, StepResult } from './step-verdict.ts'

/** Returns the step that decides the verdict: the first that failed, else one that has measured loss, else the first with a warning. */
function decidingStep(steps: readonly StepResult[]): StepResult | undefined {
  return (
    steps.find(({ verdict }) => verdict === 'bad') ??
    steps.find(({ loss }) => loss !== undefined) ??
    steps.find(({ verdict }) => verdict === 'warning')
  )
}

/**
 * @param host the name of the target, or the word by which the operator gave it
 * @param hub its name, if packets to the target pass a hub
 */
export function diagnosePing(
  host: string,
  target: Target['kind'],
  steps: readonly StepResult[],
  hub?: string,
): Diagnosis {
  const step = decidingStep(steps)
  if (step === undefined) return { ...withoutFailure(host, steps, hub), next: null }
  if (hub !== undefined && step.verdict === 'bad' && step.loss === undefined && /^(underlay|vtep)$/.test(step.name)) {
    const cause = step.name === 'underlay' ? ', which does not answer either' : ''
    return { sign: 'bad', sentence: `${host} does not answer through the hub ${hub}${cause}.`, next: step.next }
  }
  const family = step.name.endsWith('-ipv6') ? 'Over IPv6: ' : ''
  if (step.loss !== undefined) {
    const sentence = `${family}${describeLoss(step.loss, host)}.`
    return { sign: step.verdict === 'bad' ? 'bad' : '!', sentence, next: step.next }
  }
  if (step.verdict === 'warning') return { sign: '!', sentence: family + warningSentence(host, step), next: step.next }
  const sentence = step.name === 'store' ? LEASE_FAILURES[target](host) : failureSentence(host, step, steps)
  return { sign: 'bad', sentence: family + sentence, next: step.next }
}

function hasPassed(steps: readonly StepResult[], ...names: StepName[]): boolean {
  return steps.some(({ name, verdict }) => names.includes(name) && verdict === 'good')
}

function withoutFailure(host: string, steps: readonly StepResult[], hub = 'the tunnel'): Omit<Diagnosis, 'next'> {
  if (hasPassed(steps, 'vtep', 'vtep-ipv6')) return { sign: 'good', sentence: `${host} answers through ${hub}.` }
  if (hasPassed(steps, 'underlay', 'pod-side')) return { sign: 'good', sentence: `${host} answers.` }
  return { sign: '?', sentence: `No step failed, but ${host} has not answered a probe either.` }
}

const LEASE_FAILURES: Readonly<Record<Target['kind'], (host: string) => string>> = {
  unknown: (host) => `This host knows no lease for ${host}, so it sends no packets of pods there.`,
  'left-out': (host) => `This host does not use the lease of ${host}, so it sends no packets of pods there.`,
  self: (host) => `${host} is this host itself.`,
  peer: (host) => `The lease of ${host} does not let the two hosts exchange packets.`,
}

function failureSentence(host: string, { name, averageMs }: StepResult, steps: readonly StepResult[]): string {
  if (name.startsWith('underlay')) {
    // The only failure of this step with a response is a refusal of the tunnel's packets.
    if (averageMs !== null) return `The address of ${host} answers, but refuses the packets of the tunnel.`
    return `${host} does not answer on the network between the hosts.`
  }
  if (name.startsWith('vtep')) {
    if (hasPassed(steps, 'underlay')) return `${host} answers, but not through the tunnel.`
    return `${host} does not answer through the tunnel.`
  }
  if (name.startsWith('route')) return `This host has no working route to the pods of ${host}.`
  if (name.startsWith('sizes')) return `Small packets reach ${host}, but large ones are lost.`
  return `Packets do not get through between the pods of this host and those of ${host}.`
}

function warningSentence(host: string, { name, obstacle, batches, passesOnlyPings }: StepResult): string {
  if (name === 'store') return `What this host knows of ${host} may be out of date.`
  if (batches === 'lost') return `${host} answers, but batches of UDP datagrams are lost on the way there.`
  if (passesOnlyPings) return `${host} answers pings, but the TCP probes to its pods do not get through.`
  if (name.startsWith('sizes')) return `${host} answers, but packets of the full size do not get there in one piece.`
  if (obstacle !== undefined) return `${host} answers, but a rule on this host may stop the packets of pods.`
  return `${host} answers, but some packets are lost.`
}

/** Returns the verdict for a failed ping whose cause the node knows; otherwise `null`. `word` is the target as it was given. */
export function diagnoseByNode(word: string, target: Target, view: NodeView): Diagnosis | null {
  if (target.kind === 'self') return null
  const addresses =
    target.kind === 'peer' ? leaseSubnets(target.lease).map(({ address }) => formatAddress(address)) : [word]
  const [cause] = addresses.flatMap((address) => findingsThatBlock(view.flanneld, address))
  if (cause !== undefined)
    return { sign: 'bad', sentence: `Pods cannot reach ${word}: ${cause.message}.`, next: cause.remedy }
  const change = view.status?.conditions.find(({ code }) => code === 'config-changed')
  if (change === undefined || !view.alive || target.kind !== 'peer') return null
  return { sign: 'bad', sentence: `The path to ${word} fails, and ${change.message}.`, next: change.remedy ?? null }
}

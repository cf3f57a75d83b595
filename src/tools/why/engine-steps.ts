// The steps of an engine as decisions about a packet. Also runs in a browser.
import type { DropReason } from '../../../dataplane/index.ts'
import type { EngineResult } from '../trace/simulate.ts'
import { stepSentence } from '../trace/view/step-text.ts'
import type { PacketPath } from './path.ts'

/** The steps that depend on the node; the others are the same for every well-formed packet. */
const DECIDING = ['lookup', 'fit', 'encap', 'decap', 'source-check']

/** Drops that follow from the step before them. */
export const DECIDED_BY: Partial<Record<DropReason, string>> = {
  'no-route': 'lookup',
  'too-big': 'fit',
  'unknown-peer': 'source-check',
  'inner-source-spoofed': 'source-check',
  'inner-destination-foreign': 'source-check',
}

export function recordSteps(
  path: PacketPath,
  name: string,
  { steps, dropped }: Pick<EngineResult, 'steps' | 'dropped'>,
): void {
  const failed = dropped && DECIDED_BY[dropped]
  for (const step of steps.filter(({ kind }) => DECIDING.includes(kind) && kind !== failed)) {
    path.at(name, step.kind).pass(stepSentence(step))
  }
}

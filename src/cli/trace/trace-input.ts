// Opens the journeys that the flags of `trace` name: those of files, or of running daemons.
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { type DaemonFlags, daemonsToTrace } from '../../lab/traced-daemons.ts'
import { MAX_SNAP_BYTES } from '../../model/api/trace-protocol.ts'
import { readJourneys } from '../../tools/trace/journey/files.ts'
import type { JourneySource, JourneyVerdict } from '../../tools/trace/journey/journey.ts'
import { followJourneys, lastDropJourneys } from '../../tools/trace/journey/live.ts'
import {
  hasNames,
  type JourneySelection,
  type SelectionFlags,
  selectJourneys,
} from '../../tools/trace/journey/selection.ts'
import type { CaptureFlags } from './capture-output.ts'
import { NatLookup } from './nat.ts'
import { watchQueueDrops } from './queue-drops.ts'
import type { OutputFlags } from './trace-outputs.ts'
import { networkToTrace } from './traced-network.ts'

export interface TraceFlags extends DaemonFlags, SelectionFlags, OutputFlags, CaptureFlags {
  readonly connections?: boolean
  readonly forPage?: true
  readonly count?: number
  /** Milliseconds. */
  readonly for?: number
  readonly until?: JourneyVerdict
  /** Milliseconds. */
  readonly maxDelay: number
  readonly snapLength?: number
  readonly nat?: boolean
  readonly installWiresharkProfile?: boolean
}

export interface TraceInput {
  readonly source: JourneySource
  readonly selection: JourneySelection
  readonly nat: NatLookup | null
  readonly endQueueDrops?: () => Promise<void>
}

/** A file or a given socket may be that of another machine. */
export function isOfThisMachine({ read, apiSocket }: TraceFlags): boolean {
  return read === undefined && apiSocket === undefined
}

/** @throws FlanneletteError */
export async function openInput(expression: string, flags: TraceFlags, signal: AbortSignal): Promise<TraceInput> {
  if (flags.read !== undefined) {
    const source = await readJourneys(flags.read, flags.maxDelay, inform)
    const selection = await selectJourneys(expression, flags, source.names)
    return { source, selection: { ...selection, text: null }, nat: null }
  }
  const { daemons, names, skipped } = await daemonsToTrace(flags, expression)
  const needsNames =
    names.size === 0 &&
    isOfThisMachine(flags) &&
    [expression, flags.outer, flags.peer].some((text = '') => hasNames(text))
  const network = needsNames ? await networkToTrace(flags) : null
  const selection = await selectJourneys(expression, flags, (await network?.readNames()) ?? names)
  const nat = flags.nat ? new NatLookup(daemons) : null
  for (const line of skipped) inform(line)
  const endQueueDrops = await watchQueueDrops(daemons, flags, inform)
  if (flags.lastDrops) return { source: await lastDropJourneys(daemons, names), selection, nat, endQueueDrops }
  const showsBytes = (flags.verbose ?? 0) > 1 || flags.pcapng !== undefined || flags.wireshark
  const snapBytes = flags.snapLength ?? (showsBytes ? MAX_SNAP_BYTES : undefined)
  const recording = {
    ...(snapBytes === undefined ? {} : { snapBytes }),
    ...(flags.sample === undefined ? {} : { sampleOneIn: flags.sample }),
    ...(selection.program === null ? {} : { filter: selection.program }),
  }
  // The sender's steps of a packet that another node drops need a full trace.
  const dropsOnly = flags.drops === true && daemons.length === 1 && Object.keys(recording).length === 0
  const source = await followJourneys(daemons, names, {
    ...recording,
    dropsOnly,
    maxDelayMs: flags.maxDelay,
    signal,
    warn: inform,
  })
  return { source, selection, nat, endQueueDrops }
}

export function informOfLostRecords({ lostRecords }: JourneySource): void {
  if (lostRecords === 0) return
  const remedy = 'no packet was dropped for that; use a filter or --sample'
  inform(`${pluralize(lostRecords, 'record')} not kept, because the trace was too slow; ${remedy}`)
}

/** Each receives a copy of the lines of `inform`. */
export const noticeListeners = new Set<(line: string) => void>()

export function inform(line: string): void {
  for (const listener of noticeListeners) listener(line)
  process.stderr.write(paragraph(line, terminalOf(process.stderr)))
}

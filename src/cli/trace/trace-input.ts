// Opens the journeys that the flags of `trace` name: those of files, or of running daemons.

import { setTimeout as pause } from 'node:timers/promises'
import { DROP_REASONS } from '../../../dataplane/index.ts'
import type { Remedy } from '../../base/remedy.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { MAX_SNAP_BYTES } from '../../model/api/trace-protocol.ts'
import { askStatus } from '../../model/instances/status-source.ts'
import { readJourneys } from '../../tools/trace/journey/files.ts'
import type { JourneySource, JourneyVerdict } from '../../tools/trace/journey/journey.ts'
import type { TracedDaemon } from '../../tools/trace/journey/live.ts'
import { followJourneys, lastDropJourneys } from '../../tools/trace/journey/live.ts'
import {
  hasNames,
  type JourneySelection,
  type SelectionFlags,
  selectJourneys,
} from '../../tools/trace/journey/selection.ts'
import { dropSentence } from '../../tools/trace/view/step-text.ts'
import { chooseSubject, type Subject } from '../subject.ts'
import type { CaptureFlags } from './capture-output.ts'
import { daemonsBehind, daemonsToTrace } from './daemons-to-trace.ts'
import { NatLookup } from './nat.ts'
import type { OutputFlags } from './trace-outputs.ts'
import { networkToTrace } from './traced-network.ts'

export interface TraceFlags extends SelectionFlags, OutputFlags, CaptureFlags {
  readonly lab?: string
  readonly stateDir?: string
  readonly apiSocket?: readonly string[]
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

/** Resolves with `null` for a file or a given socket, which may be that of another machine. @throws FlanneletteError */
export async function subjectToTrace({ read, apiSocket, lab, stateDir }: TraceFlags): Promise<Subject | null> {
  if (read !== undefined || apiSocket !== undefined) return null
  return chooseSubject({ lab, stateDir, wholeLab: 'allowed', flanneldNode: 'preferred' }, inform)
}

/** @throws FlanneletteError */
export async function openInput(
  subject: Subject | null,
  expression: string,
  flags: TraceFlags,
  signal: AbortSignal,
): Promise<TraceInput> {
  if (flags.read !== undefined) {
    const source = await readJourneys(flags.read, flags.maxDelay, inform)
    const selection = await selectJourneys(expression, flags, source.names)
    return { source, selection: { ...selection, text: null }, nat: null }
  }
  const { daemons, names, skipped } =
    subject === null
      ? await daemonsBehind(flags.apiSocket ?? [], expression)
      : await daemonsToTrace(subject, expression)
  const needsNames = names.size === 0 && [expression, flags.outer, flags.peer].some((text = '') => hasNames(text))
  const network = needsNames && subject !== null ? await networkToTrace(subject) : null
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
  const remedy = 'Forwarding was not affected. Use a filter or --sample.'
  inform(`${pluralize(lostRecords, 'record')} not kept, because the trace was too slow. ${remedy}`)
}

/** Each receives a copy of the lines of `inform`. */
export const noticeListeners = new Set<(line: Remedy) => void>()

export function inform(line: Remedy): void {
  for (const listener of noticeListeners) listener(line)
  process.stderr.write(paragraph(line, terminalOf(process.stderr)))
}

/** The kernel drops these packets before the daemon reads them. They have no steps, so the counters report them. */
const REASONS = ['tun-queue-full', 'rx-queue-full'] as const
const INTERVAL_MS = 1000

/**
 * Reports each increase if the flags ask for drops; with `lastDrops`, the totals. Resolves with a function that makes the
 * last report.
 */
async function watchQueueDrops(
  daemons: readonly TracedDaemon[],
  flags: SelectionFlags,
  inform: (line: string) => void,
): Promise<() => Promise<void>> {
  const wantsDrops = flags.drops || flags.lastDrops || flags.verdict === 'dropped'
  const reasons = REASONS.filter((reason) => flags.reason?.split(',').includes(reason) ?? wantsDrops)
  if (reasons.length === 0) return async () => {}
  const counted = new Map<string, number>()
  const check = async ({ node, socketPath }: TracedDaemon) => {
    // A stalled daemon is asked again; the trace reports one that has ended.
    const status = await askStatus(socketPath, INTERVAL_MS).catch(() => null)
    if (status === null) return
    for (const reason of reasons) {
      const key = `${socketPath} ${reason}`
      const total = status.counters[`${DROP_REASONS[reason].where}.lost.${reason}`] ?? 0
      const added = total - (flags.lastDrops ? 0 : (counted.get(key) ?? total))
      counted.set(key, total)
      if (added > 0)
        inform(`${pluralize(added, 'packet')} of unknown flows dropped on ${node.name}: ${dropSentence(reason)}`)
    }
  }
  const checkAll = async () => void (await Promise.all(daemons.map(check)))
  if (flags.lastDrops) return checkAll
  await checkAll()
  const stop = new AbortController()
  const repeat = async () => {
    while (await pause(INTERVAL_MS, true, { signal: stop.signal, ref: false }).catch(() => false)) await checkAll()
  }
  const repeating = repeat()
  return () => {
    stop.abort()
    return repeating.then(checkAll)
  }
}

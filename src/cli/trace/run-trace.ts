// Runs `flannelette trace`: reads journeys from daemons or files, selects some, and hands them to the outputs.
import { EXIT } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { type DaemonFlags, daemonsToTrace } from '../../lab/traced-daemons.ts'
import { MAX_SNAP_BYTES } from '../../model/api/trace-protocol.ts'
import { readJourneys } from '../../tools/trace/journey/files.ts'
import type { JourneySource, JourneyVerdict } from '../../tools/trace/journey/journey.ts'
import { followJourneys, lastDropJourneys } from '../../tools/trace/journey/live.ts'
import { type JourneySelection, type SelectionFlags, selectJourneys } from '../../tools/trace/journey/selection.ts'
import { interruption } from '../interruption.ts'
import { type CaptureFlags, captureOutput, waitForPipeReader } from './capture-output.ts'
import { NatLookup } from './nat.ts'
import { watchQueueDrops } from './queue-drops.ts'
import { type OutputFlags, pageOutput, standardOutput, type TraceOutput } from './trace-outputs.ts'
import { installWiresharkProfile } from './wireshark.ts'

/** Default count for outputs that hold all packets in memory. */
const COLLECTED_PACKETS = 200

export interface TraceFlags extends DaemonFlags, SelectionFlags, OutputFlags, CaptureFlags {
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

interface Input {
  readonly source: JourneySource
  readonly selection: JourneySelection
  readonly nat: NatLookup | null
  readonly endQueueDrops?: () => Promise<void>
}

/** Resolves with the exit code. @throws FlanneletteError */
export async function runTrace(expression: string, flags: TraceFlags): Promise<number> {
  if (flags.installWiresharkProfile) {
    process.stdout.write(installWiresharkProfile())
    return EXIT.ok
  }
  if (flags.pcapng !== undefined) waitForPipeReader(flags.pcapng)
  const interrupted = interruption()
  const stop = new AbortController()
  interrupted.addEventListener('abort', () => stop.abort())
  const input = await openInput(expression, flags, stop.signal)
  const { source, selection } = input
  const capture = captureOutput(flags, source, interrupted, () => stop.abort())
  const outputs = [capture ?? standardOutput(flags, source, selection.text, interrupted)]
  if (flags.html !== undefined) outputs.push(pageOutput(flags.html, source, flags.verbose !== undefined))
  const isLive = flags.read === undefined && !flags.lastDrops
  if (isLive) inform(`tracing ${source.coverage.map(({ node }) => node.name).join(', ')}; Ctrl-C ends it`)
  if (flags.for !== undefined) setTimeout(() => stop.abort(), flags.for).unref()
  const limit = await copy(input, outputs, flags, () => !isLive && interrupted.aborted)
  await input.endQueueDrops?.()
  if (limit === 'full' && flags.until !== undefined) return EXIT.failed
  if (limit !== null || interrupted.aborted) return EXIT.ok
  if (!isLive) return flags.until === undefined ? EXIT.ok : EXIT.failed
  if (!stop.signal.aborted) return EXIT.unreachable
  return flags.count === undefined && flags.until === undefined ? EXIT.ok : EXIT.timeout
}

async function openInput(expression: string, flags: TraceFlags, signal: AbortSignal): Promise<Input> {
  if (flags.read !== undefined) {
    const source = await readJourneys(flags.read, flags.maxDelay, inform)
    const selection = await selectJourneys(expression, flags, source.names)
    return { source, selection: { ...selection, text: null }, nat: null }
  }
  const { daemons, names, skipped } = await daemonsToTrace(flags, expression)
  const selection = await selectJourneys(expression, flags, names)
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

/** `requested`: the count, or the verdict of `--until`. `full`: the default count of a diagram or a page. */
type Limit = 'requested' | 'full'

/** Resolves with the limit that ended the trace; `null` if the source ended first. */
async function copy(
  { source, selection, nat }: Input,
  outputs: readonly TraceOutput[],
  flags: TraceFlags,
  isCancelled: () => boolean,
): Promise<Limit | null> {
  const most = flags.count ?? (flags.diagram === undefined && flags.html === undefined ? Infinity : COLLECTED_PACKETS)
  const verdicts = new Map<string, number>()
  let count = 0
  let limit: Limit | null = null
  try {
    for await (const found of source.journeys) {
      if (isCancelled()) break
      if (!selection.matches(found)) continue
      const journey = nat === null ? found : await nat.annotate(found)
      for (const output of outputs) await output.write(journey)
      const verdict = journey.reason === null ? journey.verdict : `dropped (${journey.reason})`
      verdicts.set(verdict, (verdicts.get(verdict) ?? 0) + 1)
      if (++count === flags.count || journey.verdict === flags.until) limit = 'requested'
      else if (count === most) limit = 'full'
      if (limit !== null) break
    }
  } finally {
    for (const output of outputs) await output.end()
  }
  const shares = [...verdicts].map(([verdict, packets]) => `${packets} ${verdict}`)
  inform(`${pluralize(count, 'packet')}${count > 0 ? ': ' : ''}${shares.join(', ')}`)
  if (limit === 'full') inform('the diagram or page is full; --count allows more packets')
  if (source.lostRecords > 0) {
    const remedy = 'no packet was dropped for that; use a filter or --sample'
    inform(`${pluralize(source.lostRecords, 'record')} not kept, because the trace was too slow; ${remedy}`)
  }
  return limit
}

function inform(line: string): void {
  process.stderr.write(paragraph(line, terminalOf(process.stderr)))
}

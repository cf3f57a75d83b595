// Runs `flannelette trace`: reads journeys from daemons or files, selects some, and hands them to the outputs.

import { json } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT } from '../../base/errors.ts'
import { limitOldSpaceGrowth } from '../../base/heap-limits.ts'
import { withSteps } from '../../base/remedy-json.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { interruption } from '../../command/interruption.ts'
import { ConnectionReport } from '../../tools/connections/connection-report.ts'
import { ConnectionOverview } from '../../tools/connections/overview.ts'
import { overviewText } from '../../tools/connections/overview-text.ts'
import type { PageNode } from '../../tools/web/server/follow-connections.ts'
import type { NodeOverview } from '../../tools/web/source.ts'
import { chooseSubject, type Subject } from '../subject.ts'
import { captureOutput, waitForPipeReader } from './capture-output.ts'
import { openConnectionSource } from './connection-sources.ts'
import { JourneyConnections } from './journey-connections.ts'
import { runConnections } from './run-connections.ts'
import {
  inform,
  informOfLostRecords,
  openInput,
  subjectToTrace,
  type TraceFlags,
  type TraceInput,
} from './trace-input.ts'
import { pageOutput, printOut, standardOutput, type TraceOutput } from './trace-outputs.ts'
import { networkToTrace } from './traced-network.ts'
import { installWiresharkProfile } from './wireshark.ts'

/** Default count for outputs that hold all packets in memory. */
const COLLECTED_PACKETS = 200

/** Resolves with the exit code. @throws FlanneletteError */
export async function runTrace(expression: string, flags: TraceFlags): Promise<number> {
  if (flags.installWiresharkProfile) {
    process.stdout.write(installWiresharkProfile())
    return EXIT.ok
  }
  if (flags.count === undefined) limitOldSpaceGrowth()
  if (flags.forPage !== undefined) {
    await writePageOverviews(flags)
    return EXIT.ok
  }
  if (flags.connections) return runConnections(expression, flags)
  if (flags.pcapng !== undefined) waitForPipeReader(flags.pcapng)
  const interrupted = interruption()
  const stop = new AbortController()
  interrupted.addEventListener('abort', () => stop.abort())
  const subject = await subjectToTrace(flags)
  const input = await openInput(subject, expression, flags, stop.signal)
  const { source, selection } = input
  const capture = captureOutput(flags, source, interrupted, () => stop.abort())
  const outputs = [capture ?? standardOutput(flags, source, selection.text, interrupted)]
  if (flags.html !== undefined) outputs.push(pageOutput(flags.html, source, flags.verbose !== undefined))
  const isLive = flags.read === undefined && !flags.lastDrops
  if (isLive) inform(`tracing ${source.coverage.map(({ node }) => node.name).join(', ')}; press Ctrl-C to stop`)
  if (flags.for !== undefined) setTimeout(() => stop.abort(), flags.for).unref()
  const overview = new ConnectionOverview()
  // Dropped packets alone say nothing about their connections.
  const hasOnlyDrops = flags.read === undefined && source.coverage.some((traced) => traced.selection === null)
  const connections = hasOnlyDrops
    ? null
    : new JourneyConnections(source, overview.table, isLive ? expression : '', flags.maxDelay)
  const isCancelled = () => !isLive && interrupted.aborted
  const limit = await copy(input, connections, outputs, flags, isCancelled)
  const wasStopped = stop.signal.aborted
  await input.endQueueDrops?.()
  connections?.end(limit === null && !isCancelled())
  await printConnections(overview, input, subject)
  if (limit === 'full' && flags.until !== undefined) return EXIT.failed
  if (limit !== null || interrupted.aborted) return EXIT.ok
  if (!isLive) return flags.until === undefined ? EXIT.ok : EXIT.failed
  if (!wasStopped) return EXIT.unreachable
  return flags.count === undefined && flags.until === undefined ? EXIT.ok : EXIT.timeout
}

/** Writes to standard error, so that standard output holds only packets. */
async function printConnections(
  overview: ConnectionOverview,
  { source }: TraceInput,
  subject: Subject | null,
): Promise<void> {
  if (overview.snapshot().connections === 0) return
  // The lab or the node may be gone by the end of the trace, and the verdicts do not need it.
  const network = subject && (await networkToTrace(subject).catch(() => null))
  const report = new ConnectionReport(network, source.names)
  const { screen } = overviewText(await report.finalOverview(overview), terminalOf(process.stderr))
  process.stderr.write(`\n${screen}`)
}

/** `requested`: the count, or the verdict of `--until`. `full`: the default count of a diagram or a page. */
type Limit = 'requested' | 'full'

/** Resolves with the limit that ended the trace; `null` if the source ended first. */
async function copy(
  { source, selection, nat }: TraceInput,
  connections: JourneyConnections | null,
  outputs: readonly TraceOutput[],
  flags: TraceFlags,
  isCancelled: () => boolean,
): Promise<Limit | null> {
  const most = flags.count ?? (flags.diagram === undefined && flags.html === undefined ? Infinity : COLLECTED_PACKETS)
  const verdicts = new Map<string, number>()
  let count = 0
  let hasWarned = false
  let limit: Limit | null = null
  try {
    for await (const found of source.journeys) {
      if (isCancelled()) break
      if (!hasWarned && source.lostRecords > 0 && flags.read === undefined) {
        hasWarned = true
        inform('the trace does not keep up, and misses packets; use a filter, --sample or --connections')
      }
      const isSelected = selection.matches(found)
      connections?.add(found, isSelected)
      if (!isSelected) continue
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
  informOfLostRecords(source)
  return limit
}

const UPDATE_MS = 1000

/** Runs until a signal, or until the server closes the output. @throws FlanneletteError */
async function writePageOverviews(flags: TraceFlags): Promise<void> {
  const node = (await json(process.stdin)) as PageNode
  const signal = interruption()
  const overview = new ConnectionOverview()
  const subject = await chooseSubject('stateDir' in node ? { stateDir: node.stateDir } : { flanneld: true })
  const network = await networkToTrace(subject, 'stateDir' in node ? undefined : new Map(node.flanneldFlags))
  let notice: string | null = null
  const warn = (sentence: string) => {
    notice = sentence
  }
  const source = await openConnectionSource({
    subject,
    network,
    expression: '',
    flags,
    table: overview.table,
    signal,
    warn,
  })
  const report = new ConnectionReport(network, source.names)
  const write = async (): Promise<void> => {
    while (!signal.aborted) {
      const line: NodeOverview = { ...report.liveOverview(overview), notice }
      await printOut(`${JSON.stringify(withSteps(line))}\n`, signal)
      await pause(UPDATE_MS, undefined, { ref: false })
    }
  }
  await Promise.race([source.ended, write()])
}

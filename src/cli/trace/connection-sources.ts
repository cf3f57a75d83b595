// Where `trace --connections` gets its packets: from a tcpdump on each node, or from the journeys of daemons and files.
import { setTimeout as pause } from 'node:timers/promises'
import { pluralize } from '../../base/text.ts'
import type { ConnectionTable } from '../../tools/connections/connection-table.ts'
import { TimeOrder } from '../../tools/connections/time-order.ts'
import { LiveCapture } from '../../tools/explain/live-capture.ts'
import { compileExpression } from '../../tools/trace/filter/expression.ts'
import { withAddresses } from '../../tools/trace/journey/selection.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { JourneyConnections } from './journey-connections.ts'
import { inform, informOfLostRecords, openInput, type TraceFlags } from './trace-input.ts'
import type { TracedNetwork } from './traced-network.ts'

export interface ConnectionSource {
  readonly nodes: readonly string[]
  readonly names: AddressNames
  /** Resolves when the table has all packets: after the signal, or at the end of a file or a daemon. */
  readonly ended: Promise<void>
}

const POLL_MS = 200
/** After the signal, so many polls wait for the packets in tcpdump's buffer. */
const MAX_LAST_POLLS = 25
/** For all nodes together; holds about 200,000 packets. */
const BUFFER_KIB = 65_536

/** Resolves when all nodes capture. @throws FlanneletteError */
export async function captureConnections(
  network: TracedNetwork,
  expression: string,
  table: ConnectionTable,
  signal: AbortSignal,
): Promise<ConnectionSource> {
  const { nodes, podNetworks: networks } = network
  const names = await network.readNames()
  const filter = withAddresses(expression, names)
  // This explains a wrong filter better than tcpdump does.
  await compileExpression(filter)
  const order = new TimeOrder(table)
  const bufferKib = Math.ceil(BUFFER_KIB / nodes.length)
  // A packet from before all nodes capture would seem to vanish between them.
  let startMs = Infinity
  const captures = nodes.map(
    ({ name, enter, subnets }) =>
      new LiveCapture({
        node: name,
        subnets,
        enter,
        networks,
        filter,
        bufferKib,
        onPacket(packet) {
          if (packet.timeMs! >= startMs) order.add(packet)
        },
        onGap: (sinceMs, untilMs) => table.context.addGap(sinceMs, untilMs),
      }),
  )
  const stopAll = () => {
    for (const capture of captures) capture.stop()
  }
  const ended = Promise.all(captures.map((capture) => capture.ended)).finally(stopAll)
  await Promise.race([ended, Promise.all(captures.map(({ started }) => started))])
  startMs = Date.now()
  const followed = followCaptures(captures, order, signal).finally(stopAll)
  return { nodes: nodes.map(({ name }) => name), names, ended: Promise.all([ended, followed]).then(() => {}) }
}

async function followCaptures(captures: readonly LiveCapture[], order: TimeOrder, signal: AbortSignal): Promise<void> {
  const poll = async (): Promise<number> => {
    await pause(POLL_MS, undefined, { ref: false })
    for (const capture of captures) capture.poll()
    const untilMs = Math.min(...captures.map(({ readUntilMs }) => readUntilMs))
    order.advance(untilMs)
    return untilMs
  }
  while (!signal.aborted) await poll()
  const stopMs = Date.now()
  let readUntilMs = 0
  for (let polls = 0; polls < MAX_LAST_POLLS && readUntilMs < stopMs; polls++) readUntilMs = await poll()
  if (readUntilMs < stopMs) {
    order.table.context.addGap(readUntilMs, stopMs)
    inform('the last packets were not read, because the trace was too slow; use a filter')
  }
  const missed = captures.reduce((sum, capture) => sum + capture.missed, 0)
  if (missed > 0) inform(`${pluralize(missed, 'packet')} not captured, because the trace was too slow; use a filter`)
}

/** Resolves when all daemons record. @throws FlanneletteError */
export async function readConnections(
  expression: string,
  flags: TraceFlags,
  table: ConnectionTable,
  signal: AbortSignal,
): Promise<ConnectionSource> {
  const { source, selection } = await openInput(expression, flags, signal)
  const isLive = flags.read === undefined
  const connections = new JourneyConnections(source, table, isLive ? expression : '', flags.maxDelay)
  const timer = isLive ? setInterval(() => connections.poll(), POLL_MS) : undefined
  const read = async () => {
    for await (const journey of source.journeys) {
      if (!isLive && signal.aborted) break
      connections.add(journey, selection.matches(journey))
    }
    connections.end(isLive || !signal.aborted)
    informOfLostRecords(source)
  }
  const nodes = source.coverage.map(({ node }) => node.name)
  return { nodes, names: source.names, ended: read().finally(() => clearInterval(timer)) }
}

// Bulk TCP by iperf3: alone, or as the background of another load.

import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError } from '../base/errors.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { parseReport, summarize } from '../learn/lab/iperf.ts'
import { LOAD_PORTS, type ResponderKind, withServer } from '../learn/lab/responders.ts'
import type { RoundFigures } from './result.ts'
import { MAX_ROUND_SECONDS, responding, runClient, type TestPath, withCost } from './round.ts'

/** Milliseconds for a TCP stream to fill the queues. */
const BULK_LEAD_MS = 300

/** The arguments of each iperf3. */
export type Clients = readonly (readonly string[])[]

function pathFlags({ maxSegmentBytes }: TestPath): string[] {
  return ['--connect-timeout=5000', ...(maxSegmentBytes === undefined ? [] : [`--set-mss=${maxSegmentBytes}`])]
}

/** Runs one iperf3 for each list of arguments. */
export function streams(path: TestPath, seconds: number, clients: Clients) {
  const servers = clients.map((_, index) => `iperf3-${index}` as ResponderKind)
  const transfer = async (words: readonly string[], index: number) => {
    const argv = ['iperf3', '-c', path.address, '-p', LOAD_PORTS.iperf3 + index, '-t', seconds, '-i', 0, '--json']
    const output = await runClient(path, seconds, [...argv, ...pathFlags(path), ...words])
    const summary = summarize(parseReport(output) ?? {}, false)
    if (summary.bytes > 0) return summary
    const message = `the benchmark's TCP stream (iperf3) to ${path.address} connected, but carried no data`
    const remedy = steps(
      'The path may drop large packets or fragments. Check that no firewall on the path blocks ICMP or IP fragments.',
      path.namespace === undefined && step('Find the MTU of the path.', sh`tracepath -n ${path.address}`),
    )
    throw new FlanneletteError('host-command', message, { remedy })
  }
  return responding(path, servers, async () => {
    const { outcome, ...cost } = await withCost(path, () => Promise.all(clients.map(transfer)))
    const gbit = outcome.reduce((sum, { bytes }) => sum + (bytes * 8) / 1e9, 0)
    // Several clients do not start at the same moment, so the sum of their rates would be too high.
    const gbitPerSecond = gbit / (outcome.length === 1 ? outcome[0]!.seconds : cost.seconds)
    return {
      gbitPerSecond,
      cpuPerGbit: cost.machineSeconds / gbit,
      serverCpuPerGbit: cost.serverSeconds / gbit,
      daemonCpuPerGbit: cost.daemonSeconds / gbit,
      ...cost.counts,
    }
  })
}

/** Runs `probe` beside a stream that lasts until its end, however long a slow machine takes to start it. */
export function besideStream(path: TestPath, probe: () => Promise<RoundFigures>): Promise<RoundFigures> {
  // iperf3 flushes its output only with the report of an interval.
  const options = ['-t', 2 * MAX_ROUND_SECONDS, '-i', BULK_LEAD_MS / 1000, '--forceflush', ...pathFlags(path)]
  const argv = (address: string) => ['iperf3', '-c', address, '-p', LOAD_PORTS.iperf3, ...options]
  return responding(path, ['iperf3-0'], () => withServer({ argv, ready: 'bits/sec' }, path, probe))
}

/** Runs `probe`, which takes `seconds`, in the middle of a bulk transfer. Adds the rate of the transfer to its figures. */
export async function duringBulk(
  path: TestPath,
  seconds: number,
  clients: Clients,
  probe: () => Promise<RoundFigures>,
  leadMs = BULK_LEAD_MS,
): Promise<RoundFigures> {
  const bulk = streams(path, seconds + Math.ceil(leadMs / 1000), clients)
  const times = pause(leadMs).then(probe)
  await Promise.allSettled([bulk, times])
  return { ...(await times), gbitPerSecond: (await bulk).gbitPerSecond }
}

// What the rounds of all measures share: the path under test, its clients, the cost of a load, and a busy host.
import { availableParallelism } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { attempt, commandFailure, type InNamespace } from '../host/command.ts'
import { parseReport } from '../learn/lab/iperf.ts'
import { asLoad, type EndResponder, type ResponderKind } from '../learn/lab/responders.ts'
import { findStatus } from '../model/instances/status-source.ts'
import { droppedPackets } from '../model/status/drop-counts.ts'
import type { LabPath } from './lab-path.ts'
import { watchCpu } from './machine.ts'
import type { Figure, RoundFigures } from './result.ts'

/** A path under test: clients run in `namespace` and send to `address`. */
export interface TestPath extends InNamespace {
  readonly address: string
  /** The daemons of both hosts, as far as they are known. */
  readonly pids: readonly number[]
  /** Those of the daemons that are flannelette. */
  readonly stateDirectories: readonly string[]
  /** Absent on a path to another machine. */
  readonly lab?: LabPath
  /** Limits the segments of bulk TCP, for a path that may not report its MTU. */
  readonly maxSegmentBytes?: number | undefined
  readonly signal?: AbortSignal | undefined
  respond(kind: ResponderKind): Promise<EndResponder>
  /** Runs a client of dataplane/io/linux/load, and resolves with its output. Default: each is a new process. */
  runOwnClient?(seconds: number, argv: readonly (string | number)[]): Promise<string>
  /** Reads the CPU time of the other machine, where it tells that. */
  serverCpuSeconds?(): Promise<number>
}

export interface Measure {
  readonly title: string
  /** The figure that gets a ratio and a chart. */
  readonly figure: Figure
  /** About how many times `seconds` a round takes, for the time left; default 1. */
  readonly length?: number
  /** Programs without which the standard set and `all` leave the measure out. */
  readonly programs?: readonly string[]
  readonly needsLab?: true
  /** @throws FlanneletteError `host-command` */
  round(path: TestPath, seconds: number): Promise<RoundFigures>
}

export const MAX_ROUND_SECONDS = 600
const BUSY_PROCESSES_PER_CORE = 2
/** Milliseconds for the busy processes to start. */
const BUSY_LEAD_MS = 300

export async function runClient({ namespace, signal }: TestPath, seconds: number, words: readonly (string | number)[]) {
  const argv = words.map(String)
  const result = await attempt(asLoad(argv), { namespace, signal, timeoutMs: (2 * seconds + 30) * 1000 })
  // iperf3 has its error in the JSON, and may end with 0 all the same.
  const error = parseReport(result.stdout)?.error
  if (result.exitCode === 0 && error === undefined) return result.stdout
  throw commandFailure(argv, { ...result, stderr: error ?? (result.stderr || result.stdout) }, namespace)
}

export function runOwnClient(path: TestPath, seconds: number, argv: readonly (string | number)[]): Promise<string> {
  return path.runOwnClient?.(seconds, argv) ?? runClient(path, seconds, argv)
}

export async function responding<T>(
  path: TestPath,
  kinds: readonly ResponderKind[],
  use: (ends: EndResponder[]) => Promise<T>,
) {
  const ends: EndResponder[] = []
  try {
    for (const kind of kinds) ends.push(await path.respond(kind))
    return await use(ends)
  } finally {
    await Promise.allSettled(ends.map((end) => end()))
  }
}

/** Runs `load`, and returns its outcome with the CPU time and the daemons' counts. An unknown figure is NaN. */
export async function withCost<T>(path: TestPath, load: () => Promise<T>) {
  const before = await daemonCounts(path)
  const readServerCpu = async () => (await path.serverCpuSeconds?.()) ?? Number.NaN
  const serverBefore = await readServerCpu()
  const readCpu = watchCpu(path.pids)
  const outcome = await load()
  const { seconds, machineSeconds, processSeconds } = readCpu()
  const serverSeconds = (await readServerCpu()) - serverBefore
  const after = await daemonCounts(path)
  const calls = after.calls - before.calls || Number.NaN
  const packets = after.packets - before.packets
  const counts = {
    kiloCallsPerSecond: calls / seconds / 1000,
    packetsPerCall: packets / calls,
    drops: packets > 0 ? after.drops - before.drops : Number.NaN,
  }
  const daemonSeconds = path.pids.length > 0 ? processSeconds : Number.NaN
  return { outcome, seconds, machineSeconds, serverSeconds, daemonSeconds, counts }
}

async function daemonCounts({ stateDirectories }: TestPath) {
  const found = await Promise.all(stateDirectories.map((stateDirectory) => findStatus({ stateDirectory })))
  const counters = found.flatMap(({ status }) => Object.entries(status.counters))
  const sum = (names: RegExp) => counters.reduce((total, [name, count]) => total + (names.test(name) ? count : 0), 0)
  // These drivers count batches, for which Node makes an unknown number of calls.
  const countsBatches = found.some(({ status }) => ['dgram', 'raw'].includes(status.driver))
  return {
    calls: countsBatches ? 0 : sum(/bound\.calls\./),
    packets: sum(/bound\.packets\.passed$/),
    drops: found.reduce((total, { status }) => total + (droppedPackets(status) ?? 0), 0),
  }
}

/** Runs a load of about `seconds` while other processes keep all cores busy. */
export async function besideBusyProcesses<T>(
  { seconds, ownSessions }: { readonly seconds: number; readonly ownSessions: boolean },
  load: () => Promise<T>,
): Promise<T> {
  const done = new AbortController()
  // Each ends by itself as well, in case this process is killed.
  const spin = [process.execPath, '-e', `while (performance.now() < ${(seconds + 5) * 1000});`]
  const argv = ownSessions ? ['setsid', ...spin] : spin
  const options = { signal: done.signal, timeoutMs: (seconds + 30) * 1000 }
  const length = BUSY_PROCESSES_PER_CORE * availableParallelism()
  const ended = Promise.allSettled(Array.from({ length }, () => attempt(argv, options)))
  try {
    await pause(BUSY_LEAD_MS)
    return await load()
  } finally {
    done.abort()
    await ended
  }
}

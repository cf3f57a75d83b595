// What the loads of all applications share: where their programs run, and the figures of a client.
import { FlanneletteError } from '../../base/errors.ts'
import type { LabPath } from '../lab-path.ts'
import type { RoundFigures } from '../result.ts'
import { runClient, type TestPath, withCost } from '../round.ts'

export interface ClientReport {
  readonly requests: number
  readonly requestsPerSecond: number
  /** Microseconds. */
  readonly p50: number
  /** Microseconds. */
  readonly p99: number
}

export type PathInLab = TestPath & { readonly lab: LabPath }

/** With autogroups (sched(7)) a session gets its own share of the cores, as a container does. */
export function inOwnSession(argv: readonly string[]): readonly string[] {
  return ['setsid', ...argv]
}

export function runAtReceiver(path: PathInLab, seconds: number, argv: readonly (string | number)[]): Promise<string> {
  return runClient({ ...path, namespace: path.lab.receiver.namespace }, seconds, argv)
}

export async function measureClient(path: TestPath, client: () => Promise<ClientReport>): Promise<RoundFigures> {
  const { outcome, machineSeconds, daemonSeconds, counts } = await withCost(path, client)
  const { requests, ...figures } = outcome
  return {
    ...figures,
    cpuPerRequest: (machineSeconds * 1e6) / requests,
    daemonCpuPerRequest: (daemonSeconds * 1e6) / requests,
    packetsPerCall: counts.packetsPerCall,
    drops: counts.drops,
  }
}

export function checkFigures<T extends Record<string, number>>(program: string, figures: T): T {
  if (Object.values(figures).every((value) => value > 0)) return figures
  throw new FlanneletteError('host-command', `${program} reported no rate or no latency`, {
    remedy: 'Repeat the benchmark with a longer --time, on an idle machine.',
  })
}

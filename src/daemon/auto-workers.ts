// The number of workers for `--workers auto`. It is chosen at the start, because the queues of a device and the sockets of
// a port cannot be divided again without reordering flows.
import { availableParallelism } from 'node:os'
import { inOneLine } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { pluralize } from '../base/text.ts'
import { type RunOptions, tracksConnections } from '../config/options.ts'
import { type CpuLimit, cpuLimitReader } from '../host/cpu-limits.ts'

/** The pods that send a worker's packets need about as much CPU time as the worker. */
const CPUS_PER_WORKER = 2
/** Each worker costs memory, also while it is idle. */
const MAX_WORKERS = 8

interface Cpus {
  /** CPUs on which the process may run, by its affinity and its cpuset. */
  readonly count: () => number
  readonly readLimits: () => readonly Pick<CpuLimit, 'millicores'>[]
}

/** Returns the options with the number of workers that suits the CPUs and the quotas of the daemon's cgroups. */
export function withAutoWorkers(
  options: RunOptions,
  log: Log,
  { count, readLimits }: Cpus = { count: availableParallelism, readLimits: cpuLimitReader('self') },
): RunOptions {
  if (!options.autoWorkers || options.dataplane === 'kernel') return options
  const cpus = Math.min(count(), ...quotas(readLimits, log))
  const workers = Math.max(1, Math.min(Math.floor(cpus / CPUS_PER_WORKER), MAX_WORKERS))
  log.info('workers-chosen', `chose ${pluralize(workers, 'worker')} for ${pluralize(cpus, 'CPU')}`, { workers, cpus })
  const { driver, adaptiveSourcePorts = false } = options.userspace
  // Flows that share a source port would all reach one worker of the peer.
  const ofSeveral = {
    sharesSourcePort: false,
    adaptiveSourcePorts: adaptiveSourcePorts && tracksConnections(driver, workers),
  }
  const ports = workers > 1 ? ofSeveral : {}
  return { ...options, userspace: { ...options.userspace, workers, ...ports } }
}

/** In CPUs. */
function quotas(readLimits: Cpus['readLimits'], log: Log): number[] {
  try {
    return readLimits().map(({ millicores }) => millicores / 1000)
  } catch (error) {
    log.warn('cpu-limit-unreadable', `--workers auto ignores CPU limits, which cannot be read: ${inOneLine(error)}`)
    return []
  }
}

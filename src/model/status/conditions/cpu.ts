// The condition of a daemon that a CPU limit stops, and the wording that doctor shares with it.
import { basename } from 'node:path'
import { shellWord } from '../../../base/text.ts'
import type { Launch } from '../launch.ts'
import { kind } from './kind.ts'

interface Throttled {
  readonly millicores: number
  /** Share of the periods in which the cgroup was stopped, in the worst five seconds of the last minute. */
  readonly percent: number
  readonly startedBy: Launch['by']
}

/** The cgroup of a pod or of one of its containers, whose long path tells an operator nothing. */
const POD_CGROUP = /\/kubepods.*[/-]pod[0-9a-f]{8}/

/** Returns `the limit of 0.1 CPUs on the cgroup /system.slice/flannelette.service`. */
export function describeCpuLimit(cgroup: string, millicores: number): string {
  const owner = cgroup === '/' ? 'its container' : POD_CGROUP.test(cgroup) ? 'its pod' : `the cgroup ${cgroup}`
  return `the limit of ${millicores / 1000} CPU${millicores === 1000 ? '' : 's'} on ${owner}`
}

export function cpuLimitRemedy(cgroup: string, startedBy: Launch['by'] | undefined): string {
  if (startedBy === 'kubernetes') {
    return 'remove resources.limits.cpu from the DaemonSet, and any LimitRange that adds it; keep the request'
  }
  const name = basename(cgroup)
  if (startedBy === 'systemd' && name.endsWith('.service')) {
    return `remove the limit: systemctl set-property ${shellWord(name)} CPUQuota=`
  }
  // A slice limits other services too, so its limit may have to stay.
  if (name.endsWith('.slice')) return `raise CPUQuota= of ${name}, or run the daemon in another slice (Slice=)`
  return 'remove the limit, or raise it (--cpus of a container, CPUQuota= of systemd)'
}

export const CPU_CONDITIONS = {
  'cpu-throttled': kind<Throttled>({
    severity: 'degraded',
    about: 'host',
    example: ['/system.slice/flannelette.service', { millicores: 100, percent: 80, startedBy: 'systemd' }],
    message: ({ millicores, percent }, cgroup) =>
      `packets are delayed: ${describeCpuLimit(cgroup, millicores)} stopped the daemon in up to ${percent} % of the scheduler's periods in the last minute`,
    remedy: ({ startedBy }, cgroup) => cpuLimitRemedy(cgroup, startedBy),
    log: ({ millicores, startedBy }, cgroup) => ({
      begins: [
        'cpu-throttled',
        `packets are delayed: ${describeCpuLimit(cgroup, millicores)} throttles the daemon; ${cpuLimitRemedy(cgroup, startedBy)}`,
      ],
      ends: ['cpu-throttling-ended', 'the daemon is no longer throttled'],
    }),
  }),
}

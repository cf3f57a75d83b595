// The conditions of a daemon that does not get the CPU time it needs, and the wording that doctor shares with them.
import { basename } from 'node:path'
import { withRemedy } from '../../../base/errors.ts'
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
    return 'Remove resources.limits.cpu from the DaemonSet, and any LimitRange that adds it. Keep the CPU request.'
  }
  const name = basename(cgroup)
  if (startedBy === 'systemd' && name.endsWith('.service')) {
    return `Remove CPUQuota= from ${name} and its drop-ins. Then reload systemd and restart the unit.`
  }
  // A slice limits other services too, so its limit may have to stay.
  if (name.endsWith('.slice')) return `Raise CPUQuota= of ${name}, or move the daemon to a different slice with Slice=.`
  return 'Remove or raise the limit. It is --cpus for a container, and CPUQuota= for a systemd unit.'
}

export type RealtimeBlocker = 'filter' | 'permission' | 'budget' | 'other'

interface RealtimeRefused {
  readonly obstacle: RealtimeBlocker
  /** The name of the errno. */
  readonly error: string
  readonly startedBy: Launch['by']
}

const REALTIME_CAUSES: Readonly<Record<RealtimeBlocker, string>> = {
  filter: 'a seccomp filter forbids real-time priority',
  permission: 'the daemon has neither CAP_SYS_NICE nor an RLIMIT_RTPRIO above 0',
  budget: "the daemon's cgroup has no real-time budget, or a security module denies the request",
  other: 'the kernel refused the request',
}

function realtimeRemedy({ obstacle, startedBy }: RealtimeRefused): string {
  if (obstacle === 'other') return 'Remove --worker-priority.'
  if (obstacle === 'budget') {
    return 'Boot with rt_group_sched=0 (Linux 6.16), or raise cpu.rt_runtime_us of the cgroup and its parents (cgroup v1). Otherwise, remove --worker-priority.'
  }
  if (startedBy === 'systemd')
    return 'Set RestrictRealtime=no and LimitRTPRIO=1 in a drop-in of the systemd unit, and restart the unit.'
  if (obstacle === 'filter') return 'Allow sched_setscheduler in the seccomp profile.'
  if (startedBy === 'kubernetes') return 'Add SYS_NICE to securityContext.capabilities.add in the DaemonSet.'
  return 'Grant the daemon CAP_SYS_NICE, or start it with an RLIMIT_RTPRIO of 1.'
}

export const CPU_CONDITIONS = {
  'realtime-refused': kind<RealtimeRefused>({
    severity: 'notice',
    about: 'driver',
    example: ['workers', { obstacle: 'filter', error: 'EPERM', startedBy: 'systemd' }],
    message: ({ obstacle, error }) =>
      `the threads that forward packets run at normal priority: ${REALTIME_CAUSES[obstacle]} (${error})`,
    remedy: realtimeRemedy,
    log: (data, _, message) => ({
      begins: ['realtime-refused', withRemedy(message, realtimeRemedy(data))],
      ends: ['realtime-granted', 'the workers run at real-time priority'],
    }),
  }),
  'cpu-throttled': kind<Throttled>({
    severity: 'degraded',
    about: 'host',
    isDerived: true,
    isOfHostSetup: true,
    foundBy: 'cpu-limit',
    summary: 'a CPU limit throttles it',
    example: ['/system.slice/flannelette.service', { millicores: 100, percent: 80, startedBy: 'systemd' }],
    message: ({ millicores, percent }, cgroup) =>
      `packets are delayed: ${describeCpuLimit(cgroup, millicores)} stopped the daemon in up to ${percent} % of the scheduler's periods in the last minute`,
    remedy: ({ startedBy }, cgroup) => cpuLimitRemedy(cgroup, startedBy),
    log: ({ millicores, startedBy }, cgroup) => ({
      begins: [
        'cpu-throttled',
        `packets are delayed: ${describeCpuLimit(cgroup, millicores)} throttles the daemon. ${cpuLimitRemedy(cgroup, startedBy)}`,
      ],
      ends: ['cpu-throttling-ended', 'the daemon is no longer throttled'],
    }),
  }),
}

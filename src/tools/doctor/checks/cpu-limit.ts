// The check of CPU limits. They matter to the userspace dataplane only, where every packet takes CPU time of the daemon.
import { cpuLimitRemedy, describeCpuLimit } from '../../../model/status/conditions/cpu.ts'
import { type Finding, note, ok, unreadable, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

export function cpuLimit({ view: { alive, status }, cpuLimits }: Facts): Finding[] {
  if (!alive || status?.dataplane !== 'userspace') return []
  const throttled = (status.conditions ?? []).filter(({ code }) => code === 'cpu-throttled')
  if (throttled.length > 0) return throttled.map(({ message, remedy }) => warning(message, remedy ?? ''))
  if (!cpuLimits.readable) {
    return [
      unreadable(`CPU limits of the daemon: ${cpuLimits.why}`, 'run doctor as root, where /sys/fs/cgroup is mounted'),
    ]
  }
  if (cpuLimits.value.length === 0) return [ok('no CPU limit is visible on the cgroups of the daemon')]
  // A start uses up a small limit too, so earlier throttling alone is not a fault.
  return cpuLimits.value.map(({ cgroup, millicores, throttledPeriods }) =>
    note(
      `the daemon has ${describeCpuLimit(cgroup, millicores)}, which delays packets under load; throttled periods so far: ${throttledPeriods}`,
      cpuLimitRemedy(cgroup, status.launch?.by),
    ),
  )
}

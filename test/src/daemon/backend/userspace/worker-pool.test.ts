// What the status says about the priority of the workers.
import { expect, test } from 'vitest'
import type { OperatorSettings } from '../../../../../dataplane/index.ts'
import { errno } from '../../../../../dataplane/linux.ts'
import { WorkerPriority } from '../../../../../src/daemon/backend/userspace/worker-pool.ts'
import { condition, messageOf, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

const SETTINGS = { workers: 2, realtime: true } as OperatorSettings

test.each([
  [errno.EPERM, true, true, 'seccomp filter'],
  [errno.EPERM, false, false, 'neither CAP_SYS_NICE nor'],
  [errno.EPERM, false, true, 'no real-time budget'],
  [errno.EINVAL, false, true, 'refused the request (EINVAL)'],
])('errno %i, filtered: %s, permitted: %s, is "%s" until the priority is granted', (code, isFiltered, may, cause) => {
  const log = new RecordingLog()
  const priority = new WorkerPriority(SETTINGS, log, () => may)
  priority.note({ type: 'priority', errno: code, isFiltered })
  expect([priority.scheduling.priority, messageOf(priority.refusal!)]).toEqual([
    'normal',
    expect.stringContaining(cause),
  ])
  priority.note({ type: 'priority', errno: 0, isFiltered: false })
  expect([priority.scheduling, priority.refusal]).toEqual([
    { workers: 2, priority: 'realtime', busyPollUs: 0, adaptivePolling: false },
    null,
  ])
  expect(log.lines.map(({ event }) => event)).toEqual(['realtime-refused', 'realtime-granted'])
})

test.each([
  ['systemd', 'filter', 'RestrictRealtime=no and LimitRTPRIO=1'],
  ['systemd', 'permission', 'RestrictRealtime=no and LimitRTPRIO=1'],
  ['systemd', 'budget', 'cpu.rt_runtime_us'],
  ['kubernetes', 'permission', 'SYS_NICE to securityContext'],
  ['kubernetes', 'filter', 'seccomp profile'],
  ['other', 'permission', 'RLIMIT_RTPRIO of 1'],
] as const)('the remedy suits a daemon of %s and the obstacle %s', (startedBy, obstacle, remedy) => {
  expect(remedyOf(condition('realtime-refused', 'workers', { obstacle, startedBy, error: 'EPERM' }))).toContain(remedy)
})

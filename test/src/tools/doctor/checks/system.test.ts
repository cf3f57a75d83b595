// What doctor says of kernel, Node and the features that were found to work, each on a host where one thing is wrong.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { conditionStatuses } from '../../../../../src/model/status/condition-status.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import type { Facts } from '../../../../../src/tools/doctor/facts.ts'
import {
  findingsOf,
  neverRun,
  readable,
  status,
  testCheck,
  UNREADABLE,
  withoutDaemon,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'

const feature = (name: string, on: boolean): Facts['view']['status'] =>
  status({ features: { [name]: { on, why: 'because' } } as never })
const withFeature = (name: string, on: boolean, kernelRelease: string, more: Partial<Facts> = {}): Facts =>
  withStatus(feature(name, on) ?? {}, { kernelRelease, ...more })

testCheck('node-version', [['an old Node', { nodeVersion: '18.20.1' }, 'error', '18.20.1 is older than 20.19']])

testCheck('koffi', [
  ['no binary of koffi', { koffiProblem: 'Error: no koffi' }, 'error', /does not load: Error: no koffi/],
  ['a busy host', { koffiProblem: null }, 'unseen', /did not load in time/],
])

testCheck('tun-device', [
  ['no /dev/net/tun', { tunProblem: 'ENOENT' }, 'error', 'cannot be opened (ENOENT)'],
  ['no TUN, kernel dataplane', withStatus({ dataplane: 'kernel' }, { tunProblem: 'ENOENT' }), 'note', 'not need it'],
  ['no permission as root', { tunProblem: 'EPERM' }, 'error', /may not be opened/],
  ['no permission as a user', { tunProblem: 'EACCES', root: false }, 'unseen', /by this user/],
])

test.for([
  ['present', true],
  ['loadable', true],
  ['absent', false],
  ['unknown', false],
] as const)('without TUN, and with the module vxlan %s, the kernel dataplane is offered: %s', ([vxlan, isOffered]) => {
  const [finding] = findingsOf('tun-device', neverRun({ tunProblem: 'ENOENT', vxlan }))
  expect(remedyText(finding!.remedy).includes('--dataplane auto')).toBe(isOffered)
})

testCheck('vxlan-module', [
  ['no vxlan, userspace', { vxlan: 'absent' }, 'note', /userspace dataplane does not need it/],
  [
    'no vxlan, kernel dataplane wanted',
    withStatus({ dataplane: 'kernel' }, { vxlan: 'absent' }),
    'error',
    /"operation not supported"/,
  ],
  ['no vxlan, no daemon yet', neverRun({ vxlan: 'absent' }), 'note', /"operation not supported"/],
  ['unreadable modules', neverRun({ vxlan: 'unknown' }), 'note', /cannot be read here/],
])

testCheck('dataplane', [
  [
    'auto took the kernel',
    withStatus({ dataplane: 'kernel', dataplaneWhy: 'auto: this kernel has vxlan devices' }),
    'ok',
    /^kernel dataplane \(auto: this kernel has vxlan devices\)$/,
  ],
  [
    'auto chose userspace, and vxlan is there meanwhile',
    withStatus({ dataplaneWhy: 'auto: this kernel has no vxlan devices' }, { vxlan: 'present' }),
    'note',
    /meanwhile the kernel can make VXLAN devices/,
  ],
])

testCheck('capability', [
  ['none', { mayConfigure: readable(false) }, 'error', /no CAP_NET_ADMIN/],
  ['no root, no daemon', withoutDaemon({ mayConfigure: readable(false), root: false }), 'unseen', /not root/],
  ['unreadable', { mayConfigure: UNREADABLE }, 'unseen', /not permitted/],
])

testCheck('file-limit', [
  ['a low limit', { openFileLimit: readable(256) }, 'warning', /only 256/],
  ['unreadable', { openFileLimit: UNREADABLE }, 'unseen', /not permitted/],
])

testCheck('udp-segments', [
  ['a bad kernel, on', withFeature('udp-gso', true, '7.0.3'), 'error', /damages segmented/],
  ['a bad kernel, off', withFeature('udp-gso', false, '7.1.4'), 'note', /off by default/],
  ['a corrected kernel', withFeature('udp-gso', true, '7.1.5'), 'ok', /not known/],
])

testCheck('udp-merging', [
  ['an old kernel, on', withFeature('tun-gso-udp', true, '6.8.4'), 'warning', /loses merged UDP/],
  ['an old kernel, off', withFeature('tun-gso-udp', false, '6.1.0'), 'note', /is not merged/],
  ['a new kernel', withFeature('tun-gso-udp', true, '6.8.5'), 'ok', /safe/],
])

testCheck('features', [
  [
    'one that the kernel has refused',
    withStatus({ ...feature('udp-gro', false), counters: { 'downgrade.udp-gro': 1 } }),
    'note',
    /udp-gro is off: because/,
  ],
  ['one that works', withFeature('udp-gro', true, '6.12.1'), 'ok', /udp-gro is on: because/],
  ["Node's own sockets", withStatus({ driver: 'dgram' }), 'note', /outer ECN is neither sent nor seen/],
])

testCheck('cpu-limit', [
  [
    'a limit that does not throttle at present',
    { cpuLimits: readable([{ cgroup: '/', millicores: 100, periodMs: 100, throttledPeriods: 7 }]) },
    'note',
    /limit of 0.1 CPUs on its container.*so far: 7/,
  ],
  [
    'a limit on the pod',
    {
      cpuLimits: readable([
        { cgroup: '/kubepods/burstable/pod1c2f9e07-55aa/9f3e', millicores: 100, periodMs: 100, throttledPeriods: 7 },
      ]),
    },
    'note',
    /limit of 0.1 CPUs on its pod/,
  ],
  [
    'a throttled daemon, also where doctor cannot read its cgroup',
    withStatus(
      conditionStatuses([condition('cpu-throttled', '/', { millicores: 100, percent: 80, startedBy: 'kubernetes' })]),
      { cpuLimits: UNREADABLE },
    ),
    'warning',
    /packets are delayed.* 80 %/,
  ],
  ['unreadable', { cpuLimits: UNREADABLE }, 'unseen', /not permitted/],
])

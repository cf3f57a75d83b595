// Settings and interfaces with which tunnel GSO is not used. Firewall and routes are tested in test/long/dataplane/.
import { expect, test } from 'vitest'
import {
  interfaceBlocker,
  queueDifference,
  settingsBlocker,
} from '../../../../../src/daemon/backend/userspace/tunnel-gso-blockers.ts'

const SETTINGS = { driver: 'offload', tunOffload: true, outerDf: 'clear' } as const
const PLAN = { encapsulation: 'vxlan', underlayAddress: 1, deviceName: 'flannel.1' } as const

test('the defaults allow it', () => {
  expect(settingsBlocker(SETTINGS, PLAN)).toBeNull()
})

test.each([
  ['--driver offload', { driver: 'raw' }],
  ['--tun-offload on', { tunOffload: false }],
  ['--outer-df clear', { outerDf: 'set' }],
  ['vxlan', { encapsulation: 'udp' }],
  ['IPv4', { underlayAddress: 1n }],
] as const)('it needs %s', (needed, change) => {
  expect(settingsBlocker({ ...SETTINGS, ...change }, { ...PLAN, ...change })).toContain(needed)
})

test.each([
  [{ 'tx-checksumming': true, 'tx-udp_tnl-csum-segmentation': true }, true],
  [{ 'tx-checksumming': false }, true],
  [{ 'tx-checksumming': true, 'tx-udp-segmentation': true }, false],
  [{ 'tx-checksumming': true, 'tx-udp_tnl-segmentation': true }, false],
])('an interface with %j uses it: %s', (features, isUsed) => {
  expect(interfaceBlocker('eth0', features) === null).toBe(isUsed)
})

test.each([
  [{ linkinfo: { info_kind: 'veth' }, num_tx_queues: 8, qdisc: 'noqueue' }, null],
  [{ num_tx_queues: 1, qdisc: 'fq_codel' }, null],
  [{ num_tx_queues: 8, qdisc: 'fq_codel' }, 'reorder'],
  [{ linkinfo: { info_kind: 'vlan' }, num_tx_queues: 1, qdisc: 'noqueue' }, 'reorder'],
  [{ num_tx_queues: 1, qdisc: 'pfifo_fast' }, 'not be counted'],
])('without the flag, an interface with %j is refused for: %s', (link, why) => {
  expect(queueDifference({ ifname: 'eth0', ...link })).toEqual(why && expect.stringContaining(why))
})

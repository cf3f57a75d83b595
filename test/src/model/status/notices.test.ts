// Notices follow from the counters and lists of a status, and leave a node ready.
import { expect, test } from 'vitest'
import { condition, messageOf, severityOf } from '../../../../src/model/status/conditions.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { noticesOf } from '../../../../src/model/status/notices.ts'
import { HEALTHY, SILENT_PEER } from '../../../support/docs/status-example.ts'

const of = (more: Partial<DaemonStatus>) => noticesOf({ ...HEALTHY, ...more })
const REASON = 'unknown-peer'

test('a healthy node has no notices', () => {
  expect(noticesOf(HEALTHY)).toEqual([])
})

test.each([
  [
    { peers: [{ ...SILENT_PEER, state: 'never-answered' }] },
    condition('peer-never-answered', '10.244.3.0/24', { publicIp: '192.0.2.3' }),
  ],
  [{ peers: [...HEALTHY.peers, SILENT_PEER] }, condition('peer-silent', '10.244.3.0/24', { publicIp: '192.0.2.3' })],
  [
    { peers: [{ ...HEALTHY.peers[0]!, vni: 4096 }] },
    condition('peer-vni-differs', '10.244.2.0/24', { publicIp: '192.0.2.2', vni: 4096, ownVni: 1 }),
  ],
  [
    { leftOut: [{ subnet: '10.244.4.0/24', publicIp: '192.0.2.4', reason: 'no-mac', detail: 'it names no MAC' }] },
    condition('peer-left-out', '10.244.4.0/24', { publicIp: '192.0.2.4', reason: 'no-mac', detail: 'it names no MAC' }),
  ],
  [
    { unreadableLeases: { count: 3, examples: [{ key: '/subnets/x', why: 'it is no lease' }] } },
    condition('leases-unreadable', '/subnets/x', { count: 3, cause: 'it is no lease' }),
  ],
  [
    {
      offenders: ['192.0.2.66', '192.0.2.67'].map((outerSource) => {
        return { outerSource, innerSource: '10.9.0.1', reason: REASON, packets: 3, lastSeen: '' }
      }),
    },
    condition('source-refused', '192.0.2.66', { innerSource: '10.9.0.1', reason: REASON }),
  ],
  [{ counters: { 'worker.restarts': 2 } }, condition('workers-restarted', 'workers', { times: 2 })],
  [
    { counters: { 'downgrade.udp-gso': 1 }, features: { 'udp-gso': { on: false, why: 'refused at work' } } },
    condition('feature-unused', 'udp-gso', { cause: 'refused at work' }),
  ],
  [{ counters: { 'downgrade.source-ports': 4 } }, condition('source-ports-missing', 'source ports', { count: 4 })],
] as const)('%j raises a notice', (more, expected) => {
  expect(of(more)).toEqual([expected])
  expect(severityOf(expected)).toBe('notice')
  expect(messageOf(expected)).not.toBe('')
})

test('a feature that is switched off and was not downgraded is no notice', () => {
  expect(of({ features: { 'udp-gso': { on: false, why: '--udp-gso off' } } })).toEqual([])
})

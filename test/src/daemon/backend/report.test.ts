// The report of a node that has several backends.
import { describe, expect, test } from 'vitest'
import type { PeerTraffic } from '../../../../dataplane/index.ts'
import { enabledFeature, unsupportedFeature } from '../../../../dataplane/io/feature.ts'
import { WorkerTraces } from '../../../../dataplane/worker/worker-traces.ts'
import type { BackendReport } from '../../../../src/daemon/backend/backend.ts'
import { emptyReport, mergeReports } from '../../../../src/daemon/backend/report.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import type { PeerPath } from '../../../../src/model/status/peer-paths.ts'
import { ip, ip6 } from '../../../support/engine/packets.ts'

const NO_TRAFFIC = {} as PeerTraffic
const source = (lastSeenMs: number) => {
  return { outerSource: 1, innerSource: 2, reason: 'unknown-peer', packets: 1, lastSeenMs } as const
}
const report = (more: Partial<BackendReport>): BackendReport => ({ ...emptyReport('userspace'), ...more })

test('one report is itself', () => {
  const one = report({ driver: 'offload', entropy: '16 source ports' })
  const { counters, pathLimits, engines, ...rest } = mergeReports(one)
  expect(rest).toEqual({ ...one, counters: undefined, pathLimits: undefined, engines: undefined })
  expect([counters(), pathLimits(), engines()]).toEqual([{}, new Map(), []])
})

test('traffic and limits are by the addresses of both families', () => {
  const near = ip('192.0.2.2')
  const far = ip6('2001:db8::2')
  const merged = mergeReports(
    report({ traffic: () => new Map([[near, NO_TRAFFIC]]), pathLimits: () => new Map([[near, 1350]]) }),
    report({ traffic: () => new Map([[far, NO_TRAFFIC]]), pathLimits: () => new Map([[far, 1330]]) }),
  )
  expect([...merged.traffic!().keys()]).toEqual([near, far])
  expect([...merged.pathLimits().values()]).toEqual([1350, 1330])
})

test('the restarts of the second follow those of the first', () => {
  const merged = mergeReports(report({ workerRestarts: [0, 2] }), report({ workerRestarts: [1] }))
  expect(merged.workerRestarts).toEqual([0, 2, 1])
})

test('rejected sources are sorted with the latest first, whichever backend reports them', () => {
  const merged = mergeReports(
    report({ rejectedSources: [source(30), source(10)] }),
    report({ rejectedSources: [source(20)] }),
  )
  expect(merged.rejectedSources.map(({ lastSeenMs }) => lastSeenMs)).toEqual([30, 20, 10])
})

test('the entropy of IPv6 is named where it differs', () => {
  const ports = report({ entropy: '16 source ports' })
  const none = report({ entropy: 'none' })
  expect(mergeReports(ports, ports).entropy).toBe('16 source ports')
  expect(mergeReports(ports, none).entropy).toBe('16 source ports, over IPv6 none')
})

test('a feature is off when it is off in either report', () => {
  const off = report({ features: [unsupportedFeature('udp-gso', 'refused')] })
  const on = report({ features: [enabledFeature('udp-gso', '')] })
  expect(mergeReports(off, on).features).toEqual(off.features)
  expect(mergeReports(on, off).features).toEqual(off.features)
})

test('steps are recorded by both engines, where the first one can', () => {
  const workers = [0, 1].map(() => new WorkerTraces(async () => {}))
  const tracer = (index: number, isStarted: boolean) => ({ isStarted, workers: () => [workers[index]!] })
  const merged = mergeReports(report({ tracer: tracer(0, true) }), report({ tracer: tracer(1, false) }))
  expect(merged.tracer?.isStarted).toBe(true)
  expect(merged.tracer?.workers().map((one) => workers.indexOf(one))).toEqual([0, 1])
  expect(mergeReports(report({})).tracer).toBeNull()
})

describe('of two paths to one subnet', () => {
  const SUBNET = '10.244.2.0/24'
  const taken = condition('route-conflict-partial', SUBNET, { route: 'x', others: 0 })
  const behind = condition('peer-behind-router', SUBNET, { gateway: '192.0.2.254' })
  const gone: PeerPath = { kind: 'none', reason: condition('device-lost', 'flannel.1', {}) }
  const usual: PeerPath = { kind: 'tunnel', reason: null }
  const explained: PeerPath = { kind: 'tunnel', reason: behind }
  const partial: PeerPath = { kind: 'tunnel', reason: taken }
  const direct: PeerPath = { kind: 'direct', reason: null }

  test.each<[string, PeerPath, PeerPath]>([
    ['a direct one, which does not need the tunnel', direct, gone],
    ['one that packets do not take', gone, partial],
    ['a lost part of the packets rather than why there is no direct route', partial, explained],
    ['why there is no direct route rather than nothing', explained, usual],
  ])('the report has %s', (_, stronger, weaker) => {
    const paths = (path: PeerPath) => report({ paths: new Map([[SUBNET, path]]) })
    expect(mergeReports(paths(stronger), paths(weaker)).paths.get(SUBNET)).toBe(stronger)
    expect(mergeReports(paths(weaker), paths(stronger)).paths.get(SUBNET)).toBe(stronger)
  })
})

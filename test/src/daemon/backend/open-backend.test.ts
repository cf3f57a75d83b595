// Which backend serves a network config, and what `--dataplane auto` chooses.
import { describe, expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { BackendConfig } from '../../../../src/config/backend-config.ts'
import { type BackendHost, openBackend, reportUnopened } from '../../../../src/daemon/backend/open-backend.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import type { DataplaneName } from '../../../../src/model/status/daemon-status.ts'
import { FakeTunnel, pendingWith } from '../../../support/host/fake-backend.ts'
import { routeTools } from '../../../support/host/fake-route-table.ts'
import { localNodeWith, localVtep } from '../../../support/host/local-vtep.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'

const VXLAN = { type: 'vxlan', ipv6DeviceName: null } as BackendConfig
const LOCAL = localNodeWith()
/** As the backend of the tunnel is given it. */
const VTEP = localVtep()
const COMMANDS = { preStartup: null, postStartup: null, subnetAdd: null, subnetRemove: null, shell: false }

/** A host that opens fakes of both kinds. `opened` has them in the order of the calls. */
function fakeHost(more: Partial<BackendHost> = {}) {
  const log = new RecordingLog()
  const opened: FakeTunnel[] = []
  const factory = (dataplane: 'kernel' | 'userspace') => (why: string | null) => {
    const backend = new FakeTunnel(dataplane)
    Object.assign(backend.reported, { why, ...(dataplane === 'kernel' ? { driver: 'kernel' } : {}) })
    opened.push(backend)
    return backend
  }
  const host: BackendHost = {
    log,
    dataplane: 'auto',
    kernel: factory('kernel'),
    userspace: factory('userspace'),
    vxlanBlocker: async () => null,
    ipipBlocker: async () => null,
    routes: routeTools(),
    extension: () => ({ log, environment: {} }),
    knownNodes: () => ({ own: null, hostNames: undefined }),
    wireguard: () => ({ program: 'wireguard-go', keyFile: '/nonexistent/wgkey', socketDirectory: '/nonexistent' }),
    ...more,
  }
  return { host, opened, log }
}

const mustNotAsk = () => Promise.reject(new Error('asked'))

describe('auto', () => {
  const NO_VXLAN = 'this kernel has no vxlan devices'

  test.each<[string, string, 'vxlan' | 'udp', BackendHost['vxlanBlocker']]>([
    ['kernel', 'this kernel has vxlan devices', 'vxlan', async () => null],
    ['userspace', NO_VXLAN, 'vxlan', async () => NO_VXLAN],
    ['userspace', 'the kernel has no tunnel for the udp backend', 'udp', mustNotAsk],
  ])('chooses the %s dataplane, and logs why: %s', async (dataplane, why, type, vxlanBlocker) => {
    const { host, opened, log } = fakeHost({ vxlanBlocker })
    const backend = await openBackend({ ...VXLAN, type }, host)
    await backend.prepare(LOCAL)
    await backend.start(LOCAL)
    expect(opened.map(({ plan, local }) => [plan, local])).toEqual([[VTEP, VTEP]])
    expect(backend.report()).toMatchObject({ dataplane, driver: opened[0]!.report().driver, why: `auto: ${why}` })
    expect(log.of('dataplane-chosen')).toMatchObject([{ message: `${dataplane} dataplane, chosen by auto: ${why}` }])
  })

  test.each<[string, boolean, string | null, string | null]>([
    ['kernel', false, null, 'auto: this kernel has ipip devices'],
    ['userspace', false, 'this kernel has no ipip devices', 'auto: this kernel has no ipip devices'],
    ['userspace', true, null, null],
  ])(
    'is the default of ipip alone: %s, where the flag is set: %s',
    async (dataplane, isDataplaneSet, obstacle, why) => {
      const ipipBlocker = async () => obstacle
      const { host } = fakeHost({ dataplane: 'userspace', isDataplaneSet, ipipBlocker, vxlanBlocker: mustNotAsk })
      expect((await openBackend({ ...VXLAN, type: 'ipip' }, host)).report()).toMatchObject({ dataplane, why })
      expect((await openBackend(VXLAN, host)).report()).toMatchObject({ dataplane: 'userspace', why: null })
    },
  )

  test('fails when the kernel cannot be asked, and opens no backend', async () => {
    const obstacle = () => Promise.reject(new FlanneletteError('not-permitted', 'no'))
    const { host, opened } = fakeHost({ vxlanBlocker: obstacle })
    await expect(openBackend(VXLAN, host)).rejects.toMatchObject({ code: 'not-permitted' })
    expect(opened).toEqual([])
    expect(reportUnopened(host)).toMatchObject({ why: 'auto: not chosen yet', paths: new Map() })
  })
})

describe('a tunnel', () => {
  test('of the operator’s choice is opened without asking the kernel, and without a reason', async () => {
    const { host, log } = fakeHost({ dataplane: 'userspace', vxlanBlocker: mustNotAsk })
    const backend = await openBackend(VXLAN, host)
    expect(backend.report()).toMatchObject({ dataplane: 'userspace', driver: 'offload', why: null })
    expect([await backend.prepare(LOCAL), log.of('dataplane-chosen')]).toEqual([undefined, []])
  })

  test('receives all calls, and its report is that of the backend', async () => {
    const { host, opened } = fakeHost()
    const backend = await openBackend(VXLAN, host)
    const [kernel] = opened
    await backend.prepare(LOCAL)
    await backend.start(LOCAL)
    const subnet = '10.244.2.0/24'
    const { reported } = kernel!
    reported.conditions = [condition('device-lost', 'flannel.1', {})]
    reported.paths = pendingWith({
      [subnet]: condition('peer-refused-by-kernel', subnet, { cause: 'no buffer space' }),
    })
    expect(await backend.setPeers([], 'test')).toBe(1)
    await backend.update(localNodeWith({ underlayAddress: 9 }))
    await backend.update(localNodeWith({ mtuBytes: 1400 }))
    expect(kernel!.local).toMatchObject({ mtuBytes: 1400 })
    const { conditions, paths, counters, features, workerRestarts } = kernel!.report()
    expect(backend.report()).toMatchObject({ conditions, paths, features, workerRestarts })
    expect(backend.report().counters()).toEqual(counters())
    await backend.stop('remove')
    expect(kernel!.stops).toEqual(['remove'])
  })

  test.each<[string, string | null, number]>([
    ['with a separate device for IPv6 is two backends', 'flannel-v6.1', 2],
    ['that IPv6 shares is one backend', null, 1],
  ])('%s', async (_, ipv6DeviceName, count) => {
    const { host, opened } = fakeHost()
    await openBackend({ ...VXLAN, ipv6DeviceName }, host)
    expect(opened).toHaveLength(count)
  })
})

test.each<[BackendConfig['type'], DataplaneName]>([
  ['host-gw', 'routes'],
  ['alloc', 'none'],
  ['extension', 'commands'],
])('%s opens no tunnel', async (type, dataplane) => {
  const { host, opened } = fakeHost()
  const backend = await openBackend({ ...VXLAN, type, commands: COMMANDS }, host)
  expect(backend.report()).toMatchObject({ dataplane, driver: 'none', why: null })
  expect(opened).toEqual([])
})

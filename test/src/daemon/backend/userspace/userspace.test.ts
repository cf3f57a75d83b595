// The userspace backend with a fake device, fake sockets and fake workers. Tests on a real host are in test/netns.
import { beforeEach, expect, test, vi } from 'vitest'
import type { OperatorSettings, TableAdditions, WorkerGroupOptions } from '../../../../../dataplane/index.ts'
import { parseIpv4 } from '../../../../../dataplane/wire/address.ts'
import { hostUnreadable } from '../../../../../src/daemon/backend/host-conditions.ts'
import { UserspaceBackend } from '../../../../../src/daemon/backend/userspace/userspace.ts'
import { type Condition, condition } from '../../../../../src/model/status/conditions.ts'
import { pendingIn } from '../../../../support/host/fake-backend.ts'
import { fakeKernel, HOST2 } from '../../../../support/host/fake-kernel.ts'
import { IPV4_NETWORK, localVtep } from '../../../../support/host/local-vtep.ts'

/** What happens to sockets and workers, in order, and what is refused. */
const host = vi.hoisted(() => ({
  steps: [] as string[],
  startsWorkers: true,
  takesTable: true,
  underlay: 0,
  settings: {},
  additions: null as TableAdditions | null,
  killWorker: (_error: Error, _delayMs: number) => {},
  unreadable: null as Condition | null,
}))

vi.mock('../../../../../dataplane/index.ts', async (original) => {
  const start = async ({ settings, onWorkerDeath }: WorkerGroupOptions) => {
    host.settings = settings
    host.killWorker = onWorkerDeath
    host.underlay = Number(settings.underlayAddress)
    await new Promise((resolve) => setImmediate(resolve))
    if (!host.startsWorkers) throw new Error('no worker can be started')
    host.steps.push('workers')
    return {
      counters: () => ({}),
      traffic: () => new Map(),
      workers: [],
      restarts: () => [],
      stop: async () => void host.steps.push('no workers'),
      replaceTable: async (_entries: unknown, additions: TableAdditions) => {
        host.additions = additions
        if (!host.takesTable) throw new Error('the worker died')
        return 7
      },
    }
  }
  return { ...(await original<object>()), WorkerGroup: { start } }
})
vi.mock('../../../../../src/host/process.ts', () => ({ requireNetworkAdmin: () => {} }))
vi.mock('../../../../../src/host/routes/network-overlap.ts', async (original) => {
  return { ...(await original<object>()), refuseNetworkOverlap: async () => {} }
})
vi.mock('../../../../../src/daemon/backend/userspace/driver-features.ts', () => ({
  findFeatures: async () => ({ maxSegments: 1, features: [] }),
}))
vi.mock('../../../../../src/daemon/backend/userspace/visible-network.ts', () => ({
  visibleNetwork: async () => undefined,
}))
vi.mock('../../../../../src/daemon/backend/userspace/overlay-device.ts', () => ({
  findOwnVtep: async () => false,
  refuseGroupPolicy: () => {},
  transmitDropped: () => 0,
}))
vi.mock('../../../../../src/daemon/backend/userspace/underlay-sockets.ts', () => ({
  adoptSockets: async () => null,
  offerSockets: () => {},
  openSockets: async () => {
    host.steps.push('sockets')
    return { receiving: [{}], sendingFds: [], rawPorts: null }
  },
  closeSockets: async () => void host.steps.push('no sockets'),
  senderFdsOf: () => [],
  socketsOfWorker: () => ({}),
  entropyOf: () => 'none',
}))
vi.mock('../../../../../src/daemon/backend/userspace/device-supervisor.ts', () => ({
  DeviceSupervisor: class {
    opened = { queues: [{ fd: -1, offloads: [] }] }
    configure = async () => {}
    open = async () => {}
    keep = async () => {}
    close = async () => {}
    repair = async () => host.unreadable === null
    get unreadable() {
      return host.unreadable
    }
    impairment = null
  },
}))

const LOCAL = localVtep({ networks: [IPV4_NETWORK] })
const MOVED = { ...LOCAL, underlayAddress: parseIpv4('192.0.2.99')! }

beforeEach(() => {
  Object.assign(host, { steps: [], startsWorkers: true, takesTable: true, unreadable: null })
})

async function forwarding(flags = {}) {
  const tools = fakeKernel()
  const settings = { driver: 'offload', workers: 1, ...flags } as OperatorSettings
  const dataplane = new UserspaceBackend({ tools, settings })
  await dataplane.prepare(LOCAL)
  await dataplane.start(LOCAL)
  await dataplane.setPeers([HOST2])
  host.steps.length = 0
  const pending = () => pendingIn(dataplane.report().paths)
  return { ...tools, dataplane, pending }
}

test.each([true, false])('the workers get the flags of the source check (transit: %s)', async (peerTransit) => {
  const flags = { sourceCheck: 'strict', sourceAllow: [IPV4_NETWORK.subnet] }
  await forwarding({ ...flags, peerTransit })
  expect(host.settings).toMatchObject(flags)
  expect(host.additions?.destinations.some(({ isAdmitted }) => isAdmitted)).toBe(peerTransit)
})

test('a move stops the old workers before their sockets are closed, and starts new ones', async () => {
  const { dataplane, pending } = await forwarding()
  await dataplane.update(MOVED)
  expect(host.steps).toEqual(['sockets', 'no workers', 'no sockets', 'workers'])
  expect([pending(), dataplane.report().conditions]).toEqual([{}, []])
})

test.each(['eth0', 'br0'])('with the same address on %s, sockets and workers stay', async (underlayInterface) => {
  const { dataplane, lost } = await forwarding()
  await dataplane.update({ ...LOCAL, underlayInterface })
  expect(host.steps).toEqual([])
  lost.add('192.0.2.1')
  expect(dataplane.report().conditions).toMatchObject([{ data: { interface: underlayInterface } }])
})

test('peers that change during a move are set after it', async () => {
  const { dataplane, pending } = await forwarding()
  const moved = dataplane.update(MOVED)
  await expect.poll(() => host.steps).toContain('no workers')
  expect(await dataplane.setPeers([])).toBe(7)
  await moved
  expect([host.steps, pending()]).toEqual([['sockets', 'no workers', 'no sockets', 'workers'], {}])
})

test('after a move that failed without workers every peer is pending, until a move succeeds', async () => {
  const { dataplane, clock, log, pending } = await forwarding()
  host.startsWorkers = false
  await expect(dataplane.update(MOVED)).rejects.toThrow('no worker can be started')
  await clock.advance(3000)
  const stopped = condition('engine-stopped', 'flannel.1', {})
  expect([dataplane.report().conditions, pending()]).toEqual([[stopped], { '10.244.2.0/24': stopped }])
  host.startsWorkers = true
  await dataplane.update(MOVED)
  expect([dataplane.report().conditions, pending()]).toEqual([[], {}])
  const events = log.lines.map(({ event }) => event)
  expect(events.filter((event) => event.startsWith('engine-'))).toEqual(['engine-stopped', 'engine-restarted'])
})

test('after a failed move the engine is started again at the previous address', async () => {
  const { dataplane, clock, pending } = await forwarding()
  host.startsWorkers = false
  await expect(dataplane.update(MOVED)).rejects.toThrow()
  await clock.advance(2000)
  host.startsWorkers = true
  host.steps.length = 0
  await clock.advance(1000)
  expect([host.steps, dataplane.report().conditions, pending()]).toEqual([['sockets', 'workers'], [], {}])
  expect(host.underlay).toBe(LOCAL.underlayAddress)
})

test('workers that refuse the table of a move are stopped before their sockets are closed', async () => {
  const { dataplane } = await forwarding()
  host.takesTable = false
  await expect(dataplane.update(MOVED)).rejects.toThrow('the worker died')
  expect(host.steps.slice(3)).toEqual(['workers', 'no workers', 'no sockets'])
  expect(dataplane.report().conditions).not.toEqual([])
})

test('checks end with a stop, and a second stop does nothing', async () => {
  const { dataplane, clock } = await forwarding()
  await dataplane.stop('keep')
  await dataplane.stop('keep')
  await clock.advance(120_000)
  expect(host.steps).toEqual(['no workers', 'no sockets'])
})

test('a device that cannot be read is reported with the reason, and read again by itself', async () => {
  const { dataplane, clock } = await forwarding()
  expect(dataplane.report().conditions).toEqual([])
  const unreadable = hostUnreadable('device', 'flannel.1', new Error('EMFILE: too many open files'))
  host.unreadable = unreadable
  await dataplane.setPeers([HOST2])
  await clock.advance(1000)
  expect(dataplane.report().conditions).toEqual([unreadable])
  host.unreadable = null
  await clock.advance(10_000)
  expect(dataplane.report().conditions).toEqual([])
})

test('a worker that dies repeatedly ends readiness until its successor has run for a while', async () => {
  const { dataplane, clock } = await forwarding()
  host.killWorker(new Error('once'), 0)
  expect(dataplane.report().conditions).toEqual([])
  host.killWorker(new Error('again'), 5000)
  await clock.advance(7000)
  expect(dataplane.report().conditions).toEqual([condition('worker-failing', LOCAL.deviceName, { cause: 'again' })])
  await clock.advance(1000)
  expect(dataplane.report().conditions).toEqual([])
})

// The repair of an overlay device that another process has changed, with a fake device.
import { describe, expect, test, vi } from 'vitest'
import type { OperatorSettings } from '../../../../../dataplane/index.ts'
import { closeDescriptor, type OpenTun, persistOverlayDevice } from '../../../../../dataplane/linux.ts'
import { DeviceSupervisor } from '../../../../../src/daemon/backend/userspace/device-supervisor.ts'
import * as overlayDevice from '../../../../../src/daemon/backend/userspace/overlay-device.ts'
import { RouteConflictError } from '../../../../../src/host/overlay-link.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { localVtep } from '../../../../support/host/local-vtep.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

const LOCAL = localVtep()
const SETTINGS = { driver: 'offload', workers: 2, tunOffload: true } as OperatorSettings
const EIO = 5

vi.mock('../../../../../src/daemon/backend/userspace/overlay-device.ts')
vi.mock('../../../../../dataplane/linux.ts', { spy: true })
const host = vi.mocked(overlayDevice)
/** What is done to the device after it was opened, in order. */
const steps: string[] = []

async function opened() {
  let nextFd = 10
  host.openDevice.mockImplementation(async (_name, { workers }, _log, queues = workers) => {
    steps.push('open')
    return { queues: Array.from({ length: queues }, () => ({ fd: nextFd++ }) as OpenTun) }
  })
  host.adoptDevice.mockResolvedValue(null)
  host.isConfigured.mockResolvedValue(true)
  host.configureDevice.mockImplementation(async () => void steps.push('configure'))
  vi.mocked(closeDescriptor).mockImplementation(async (fd) => {
    steps.push(steps.at(-1)?.startsWith('close') ? `${steps.pop()},${fd}` : `close ${fd}`)
  })
  vi.mocked(persistOverlayDevice).mockImplementation(async (fd) => steps.push(`keep ${fd}`))
  const log = new RecordingLog()
  const device = new DeviceSupervisor(SETTINGS, log)
  await device.open('flannel.1')
  steps.length = 0
  const repair = () => device.repair(LOCAL, (fds) => steps.push(`replace ${fds}`))
  return { device, repair, events: () => log.lines.map(({ event }) => event) }
}

describe('a device', () => {
  test('that is configured is left alone', async () => {
    const { device, repair, events } = await opened()
    await repair()
    expect([steps, events(), device.impairment]).toEqual([[], [], null])
  })

  test('that was set down or flushed is configured again', async () => {
    const { device, repair, events } = await opened()
    host.isConfigured.mockResolvedValue(false)
    await repair()
    expect([steps, events(), device.impairment]).toEqual([['configure'], ['device-restored'], null])
  })

  test('that cannot be read is not taken to be lost', async () => {
    const { device, repair, events } = await opened()
    host.isConfigured.mockRejectedValueOnce(Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' }))
    expect(await repair()).toBe(false)
    expect([steps, events(), device.impairment]).toEqual([[], ['device-unseen'], null])
    expect(device.unreadable).toMatchObject({ code: 'host-unreadable', data: { failure: 'files-exhausted' } })
    expect(await repair()).toBe(true)
    expect([device.unreadable, events()]).toEqual([null, ['device-unseen', 'device-readable']])
  })

  test('that is gone is created again, and the lost one is closed when workers have the new one', async () => {
    const { device, repair, events } = await opened()
    device.lose('flannel.1', EIO)
    device.lose('flannel.1', EIO)
    expect(device.impairment).toEqual(condition('device-lost', 'flannel.1', {}))
    await repair()
    expect(steps).toEqual(['open', 'configure', 'keep 12', 'replace 12,13', 'close 10,11'])
    expect(events()).toEqual(['device-lost', 'device-restored'])
    expect([device.opened.queues.map(({ fd }) => fd), device.impairment]).toEqual([[12, 13], null])
  })

  test.each([true, false])('lost during a check is created again (configured: %s)', async (isConfigured) => {
    const { device, repair } = await opened()
    host.isConfigured.mockImplementation(async () => {
      device.lose('flannel.1', EIO)
      return isConfigured
    })
    await repair()
    expect(steps).toEqual(['open', 'configure', 'keep 12', 'replace 12,13', 'close 10,11'])
  })

  test('that cannot be created is tried again, and the previous one stays open', async () => {
    const { device, repair } = await opened()
    device.lose('flannel.1', EIO)
    host.openDevice.mockRejectedValueOnce(new Error('no more memory'))
    await repair()
    expect(device.opened.queues.map(({ fd }) => fd)).toEqual([10, 11])
    expect(device.impairment).not.toBeNull()
    await repair()
    expect(device.impairment).toBeNull()
  })

  test('that was created and cannot be configured is closed again, and a conflicting route is named', async () => {
    const { device, repair } = await opened()
    device.lose('flannel.1', EIO)
    const conflicting = { dst: '10.244.0.0/16', dev: 'eth0', protocol: 'static' }
    host.configureDevice.mockRejectedValueOnce(new RouteConflictError('10.244.0.0/16', conflicting))
    await repair()
    expect(steps).toEqual(['open', 'close 12,13'])
    const route = '10.244.0.0/16 dev eth0 proto static'
    expect(device.impairment).toEqual(condition('network-route-conflict', '10.244.0.0/16', { route }))
    host.configureDevice.mockRejectedValueOnce(new Error('something else'))
    await repair()
    expect(device.impairment).toEqual(condition('device-lost', 'flannel.1', {}))
  })

  test('that is opened for a trial is closed at once', async () => {
    const { device } = await opened()
    await device.openProbe()
    expect([steps, device.opened.queues.length]).toEqual([['open', 'close 12,13'], 2])
  })
})

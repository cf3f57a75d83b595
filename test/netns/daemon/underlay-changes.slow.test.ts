// The underlay of two hosts gets a smaller MTU while their daemons run, and then its old one: device, status and subnet.env
// follow, and no packet that fits both is lost. Then both hosts get another address.
// @module-tag daemon
// @module-tag vxlan
import { expect, test } from 'vitest'
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/index.ts'
import {
  countersOf,
  eventsOf,
  eventually,
  expectBalanced,
  ipOn,
  labUnderTest,
  newDrops,
  statusOf,
  subnetFileOf,
} from '../../support/lab/lab-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'
import { onePing } from '../../support/scenarios/size-sweep.ts'
import { testUnderlayMove } from '../../support/scenarios/underlay-move.ts'

/** The change must be followed within 5 s; the limit is three times that. */
const LIMIT_MS = 3 * 5000
const PINGS = 300
/** Payload of a ping that fits the smaller MTU. */
const FITTING = 1200
/** Whole packet of one that fits the larger MTU only. */
const TOO_LARGE = 1428

const HOSTS = ['host1', 'host2'] as const
const lab = labUnderTest({ name: 'mtu', hosts: 2, pods: 1, kernel: ['host2'] })
const on = (host: string, ...args: string[]) => ipOn(lab(), host, ...args)

/** MTUs of the overlay in status, device and subnet.env. */
const overlayMtus = () =>
  HOSTS.map((host) => [
    statusOf(lab(), host).node?.mtu,
    Number(/ mtu (\d+) /.exec(on(host, 'link', 'show', 'flannel.1'))?.[1]),
    Number(/^FLANNEL_MTU=(\d+)$/m.exec(subnetFileOf(lab(), host))?.[1]),
  ])

/** Sets the MTU of all underlay interfaces; resolves with the milliseconds until the overlay has followed. */
async function change(mtu: number): Promise<number> {
  const start = performance.now()
  for (const host of HOSTS) on(host, 'link', 'set', 'eth0', 'mtu', String(mtu))
  const overlay = mtu - IPV4_OVERHEAD_BYTES.vxlan
  await eventually(() => expect(overlayMtus()).toEqual(HOSTS.map(() => [overlay, overlay, overlay])), LIMIT_MS)
  return performance.now() - start
}

const pings = (from: string, to: string, payloadBytes: number) =>
  new SteadyPing(lab().namespace(from), to, payloadBytes)

/** Drops of the engines and statistics of the devices, for the message when pings are lost. */
const dropCounts = () =>
  HOSTS.map((host) => [
    JSON.stringify(newDrops({}, countersOf(lab(), host))),
    on(host, '-s', '-s', 'link', 'show'),
  ]).join()

test('a userspace and a kernel host follow a smaller and a larger one, and pings 10 ms apart lose nothing', async () => {
  const small = pings('pod1.1', '10.244.2.2', 56)
  const large = pings('pod1.1', '10.244.2.2', FITTING)
  const back = pings('pod2.1', '10.244.1.2', FITTING)
  const pids = HOSTS.map((host) => lab().host(host).daemonPid)
  const times = [await change(1400)]
  expect(await onePing(lab(), 'pod1.1', '10.244.2.2', TOO_LARGE)).toContain('mtu = 1350')
  times.push(await change(1500))
  console.log(`followed after ${times.map((ms) => `${Math.round(ms)} ms`).join(' and ')}`)
  const results = await Promise.all([small, large, back].map((ping) => ping.first(PINGS)))
  expect(results, dropCounts()).toEqual(results.map(() => ({ sent: PINGS, lost: [] })))
  expect(HOSTS.map((host) => lab().host(host).daemonPid)).toEqual(pids)
  const events = () => HOSTS.map((host) => eventsOf(lab(), host).filter((event) => /mtu-changed|restored/.test(event)))
  await expect.poll(events).toEqual(HOSTS.map(() => ['mtu-changed', 'mtu-changed']))
  await expectBalanced(lab(), 'host1')
})

testUnderlayMove('a userspace and a kernel host that change their addresses at the same time', lab)

// What pods are told about sizes and unreachable addresses, the host's addresses and routes, and that an idle overlay is
// silent.
import { setTimeout as pause } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import {
  counter,
  countersOf,
  eventually,
  ipOn,
  killDaemon,
  labUnderTest,
  linesOn,
  logOf,
  NOISE,
  newDrops,
  setStrictReversePathFilter,
  warningsOf,
} from '../../support/lab/lab-under-test.ts'
import { describeSizes, letPodsSendMore, onePing } from '../../support/scenarios/size-sweep.ts'

describeSizes([28, 29, 1441, 1448, 1449, 1450, 1451, 1452, 1490])

describe('a userspace host', () => {
  const lab = labUnderTest({ name: 'told', pods: 1, kernel: ['host2'] })
  const pingFromPod = (address: string, bytes = 84) => onePing(lab(), 'pod1.1', address, bytes)

  test('sends nothing, drops nothing and logs no warning while pods are idle', async () => {
    const before = countersOf(lab(), 'host1')
    await pause(2500) // the kernel has announced its new link by then
    const after = countersOf(lab(), 'host1')
    expect(newDrops(before, after)).toEqual({})
    expect(after['outbound.packets.read']).toBe(before['outbound.packets.read'])
    expect(newDrops({}, after)).toEqual({})
    expect(warningsOf(lab(), 'host1')).toEqual([])
  })

  test('counts multicast and broadcast packets, and answers and logs nothing', async () => {
    const lines = logOf(lab(), 'host1').length
    const answers = counter(lab(), 'host1', 'icmp.sent')
    for (const target of ['224.0.0.1', '239.1.2.3', '255.255.255.255']) {
      await lab().exec('host1', ['ping', '-n', '-b', '-c', '1', '-W', '0.1', '-I', 'flannel.1', target])
    }
    await eventually(() => expect(counter(lab(), 'host1', NOISE)).toBe(3))
    expect(counter(lab(), 'host1', 'icmp.sent')).toBe(answers)
    expect(logOf(lab(), 'host1')).toHaveLength(lines)
  })

  test('tells a pod that no lease covers an address', async () => {
    expect(await pingFromPod('10.244.99.9')).toMatch(/From 10\.244\.1\.0 .*Destination Net Unreachable/)
    await eventually(() => expect(counter(lab(), 'host1', 'outbound.dropped.no-route')).toBe(1))
  })

  test('has one /32 address and one route on the device, beside those of the bridge', async () => {
    const routes = await linesOn(lab(), 'host1', 'ip', '-4', 'route')
    expect(routes).toEqual([
      expect.stringMatching(/^10\.244\.0\.0\/16 dev flannel\.1 .*scope link src 10\.244\.1\.0$/),
      'unreachable 10.244.0.0/16 proto 142 metric 4000000',
      expect.stringMatching(/^10\.244\.1\.0\/24 dev cni0 /),
      expect.stringMatching(/^192\.168\.56\.0\/24 dev eth0 /),
    ])
    const address = ipOn(lab(), 'host1', '-4', '-br', 'address', 'show', 'flannel.1')
    expect(address).toMatch(/^flannel\.1 +\S+ +10\.244\.1\.0\/32 *\n$/)
    expect(ipOn(lab(), 'host1', 'route', 'show', 'table', 'local')).not.toContain('10.244.255.255')
  })

  test('passes strict reverse-path filters, also after a restart of the daemon', async () => {
    await setStrictReversePathFilter(lab(), 'host1')
    const expectReached = async () => {
      expect(await lab().ping('pod1.1', 'pod3.1', { count: 5 })).toMatchObject({ received: 5 })
      expect(await lab().ping('pod2.1', 'pod1.1', { count: 5 })).toMatchObject({ received: 5 })
    }
    await expectReached()
    await killDaemon(lab(), 'host1')
    await lab().restart('host1')
    await expectReached()
  })

  test('tells a pod the MTU by its own ICMP where the device has a larger one', async () => {
    letPodsSendMore(lab())
    const pingThroughLargerDevice = () => {
      ipOn(lab(), 'host1', 'link', 'set', 'flannel.1', 'mtu', '1500')
      ipOn(lab(), 'pod1.1', 'route', 'flush', 'cache')
      return pingFromPod('10.244.3.2', 1451)
    }
    // The daemon may restore the MTU of the device before the ping.
    const ownAnswer = /From 10\.244\.1\.0 .*Frag needed and DF set \(mtu = 1450\)/
    await expect.poll(pingThroughLargerDevice).toMatch(ownAnswer)
    expect(ipOn(lab(), 'pod1.1', 'route', 'get', '10.244.3.2')).toMatch(/\bmtu 1450\b/)
    await eventually(() => expect(counter(lab(), 'host1', 'outbound.dropped.too-big')).toBe(1))
    expect(await pingFromPod('10.244.3.2', 1450)).toContain('1 received')
  })
})

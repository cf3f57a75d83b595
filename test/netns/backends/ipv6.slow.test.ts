// IPv6 of pods over an IPv4 underlay: what userspace and kernel hosts set up for it, and what pods are told.
import { describe, expect, test } from 'vitest'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import { hexOf } from '../../../dataplane/wire/field.ts'
import * as icmpv6 from '../../../dataplane/wire/icmpv6.ts'
import { PROTOCOL_ICMPV6 } from '../../../dataplane/wire/ipv6.ts'
import { HOP_BY_HOP } from '../../../dataplane/wire/ipv6-extension.ts'
import { IPV6_PACKETS } from '../../support/engine/ipv6-kinds.ts'
import { ipv6Packet, viewOf } from '../../support/engine/packets.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { answered, untilAnswered } from '../../support/lab/answered.ts'
import { Capture } from '../../support/lab/capture.ts'
import { expectedEntries, kernelEntries } from '../../support/lab/kernel-entries.ts'
import {
  counter,
  countersOf,
  eventually,
  expectCleanCounters,
  expectState,
  identityOf,
  ipOn,
  killDaemon,
  labUnderTest,
  leaseText,
  linesOn,
  logOf,
  NOISE,
  statusOf,
  subnetFileOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer, startTransfer } from '../../support/lab/transfer.ts'
import { DIRECTIONS } from '../../support/scenarios/interop.ts'
import { expectSizes, letPodsSendMore, onePing } from '../../support/scenarios/size-sweep.ts'

const SUBNET = (host: number) => `fd00:10:244:${host}::`
const FIRST_LABEL = 0x1000
/** A status is written once a second: so many checks see two of them. */
const QUIET_CHECKS = 7
const CHECKS = { interval: 300 }
/** Until an address or a route that another process deleted is restored. */
const BACK_WITHIN_MS = 5000

describe('hosts that carry IPv6 of their pods', () => {
  const lab = labUnderTest({ name: 'ipv6', pods: 1, kernel: ['host2'], ipv6: true })
  const shown = (host: string, ...argv: string[]) => linesOn(lab(), host, ...argv)

  test('hold dual-stack leases in flannel’s form, with one MAC for both families', () => {
    const key = `10.244.1.0-24&${SUBNET(1)}-64`
    const mac = statusOf(lab(), 'host1').node?.mac
    const data = `{"VNI":1,"VtepMAC":"${mac}"}`
    expect(leaseText('ipv6', key)).toBe(
      `{"PublicIP":"192.168.56.11","PublicIPv6":null,"BackendType":"vxlan","BackendData":${data},"BackendV6Data":${data}}`,
    )
  })

  test('publish both subnets in subnet.env', () => {
    expect(subnetFileOf(lab(), 'host1')).toBe(
      'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\n' +
        `FLANNEL_IPV6_NETWORK=fd00:10:244::/48\nFLANNEL_IPV6_SUBNET=${SUBNET(1)}1/64\n` +
        'FLANNEL_MTU=1450\nFLANNEL_IPMASQ=false\n',
    )
  })

  test('with the userspace dataplane have one /128 and one route for the network', async () => {
    expect(await shown('host1', 'ip', '-6', '-br', 'address', 'show', 'flannel.1')).toEqual([
      expect.stringMatching(/^flannel\.1 +\S+ +fd00:10:244:1::\/128$/),
    ])
    expect(await shown('host1', 'ip', '-6', 'route', 'show', 'dev', 'flannel.1')).toEqual([
      expect.stringMatching(/^fd00:10:244:1:: proto kernel /),
      expect.stringMatching(/^fd00:10:244::\/48 proto 142 src fd00:10:244:1:: /),
    ])
  })

  test('with the kernel dataplane have a route and a neighbour for each peer, and one FDB entry for both families', () => {
    const peers = [1, 3].map((host) => ({
      subnet: `${SUBNET(host)}/64`,
      mac: statusOf(lab(), `host${host}`).node!.mac,
      underlayAddress: `192.168.56.1${host}`,
    }))
    expect(kernelEntries(lab().namespace('host2'), 'ipv6', 'flannel.1')).toEqual(expectedEntries(peers, 'ipv6'))
  })

  test('are reached from pods by their overlay addresses', async () => {
    for (const [from, host] of [
      ['pod1.1', 3],
      ['pod1.1', 2],
      ['pod2.1', 1],
    ] as const) {
      expect(await answered(lab().namespace(from), SUBNET(host), 1)).toBe(1)
    }
  })

  test.each(DIRECTIONS)('carry fragments from %s to %s', async (from, to) => {
    for (const sizeBytes of [1403, 4000, 60_000]) {
      expect(await lab().ping(from, to, { family: 'ipv6', count: 3, sizeBytes })).toMatchObject({ received: 3 })
    }
  })

  test.each([
    ['pod1.1', 'pod3.1'],
    ['pod2.1', 'pod1.1'],
    ['pod1.1', 'pod2.1'],
  ])('deliver packets of every kind from %s to %s as they were sent', async (from, to) => {
    const source = lab().endpoint(from, 'ipv6').address
    const destination = lab().endpoint(to, 'ipv6').address
    await lab().ping(from, to, { family: 'ipv6' }) // from then on the kernels know their neighbours
    const namespace = lab().namespace(to)
    const capture = await Capture.start({ namespace, direction: 'in', filter: `ip6 src ${source}` })
    const sender = NamespaceSocket.ipv6(lab().namespace(from), destination)
    const kinds = Object.entries(IPV6_PACKETS).filter(([name]) => name !== 'a hop limit about to end')
    const sent = new Map<number, string>()
    for (const [index, [name, build]] of kinds.entries()) {
      const flowLabel = FIRST_LABEL + index
      const path = { source, destination, flowLabel }
      // Two hosts forward it.
      sent.set(flowLabel, `${name}: ${hexOf(build({ ...path, ttl: 62 }))}`)
      await sender.write(build({ ...path, ttl: 64 }))
    }
    sender.close()
    const arrived = () => {
      const packets = capture.frames().map((frame) => frame.subarray(ethernet.HEADER_LEN))
      return new Map(packets.map((packet) => [viewOf(packet).getUint32(0) & 0xfffff, hexOf(packet)]))
    }
    await expect.poll(() => [...sent.keys()].filter((label) => !arrived().has(label))).toEqual([])
    await capture.stop()
    for (const [label, text] of sent) expect(`${text.split(': ')[0]}: ${arrived().get(label)}`).toBe(text)
  })

  test('tell a pod that no lease covers an address', async () => {
    const output = await onePing(lab(), 'pod1.1', 'fd00:10:244:99::9', 104)
    expect(output).toMatch(/From fd00:10:244:1:: .*Destination unreachable: No route/)
    await eventually(() => expect(counter(lab(), 'host1', 'outbound.dropped.no-route')).toBe(1))
  })

  test('count what kernels send to their neighbours, and answer and log nothing', async () => {
    // The kernel has announced its new addresses when the counter no longer grows.
    const noises: number[] = []
    const noise = () => counter(lab(), 'host1', NOISE)
    await expect
      .poll(() => noises.push(noise()) > QUIET_CHECKS && noises.at(-QUIET_CHECKS) === noise(), CHECKS)
      .toBe(true)
    const before = noise()
    const answers = counter(lab(), 'host1', 'icmp.sent')
    const logged = logOf(lab(), 'host1').length
    const [link] = JSON.parse(ipOn(lab(), 'host1', '-json', 'link', 'show', 'flannel.1'))
    const device = NamespaceSocket.device(lab().namespace('host1'), link.ifindex)
    for (const packet of LINK_LOCAL_PACKETS) await device.write(packet)
    device.close()
    await eventually(() => expect(noise() - before).toBe(LINK_LOCAL_PACKETS.length))
    expect(counter(lab(), 'host1', 'icmp.sent')).toBe(answers)
    expect(logOf(lab(), 'host1')).toHaveLength(logged)
  })

  test.each([
    ['address', ['-6', 'address', 'delete', `${SUBNET(1)}/128`, 'dev', 'flannel.1']],
    ['route', ['-6', 'route', 'delete', 'fd00:10:244::/48']],
  ])('restore an IPv6 %s that another process deleted', async (_, args) => {
    const onHost1 = (...more: string[]) => ipOn(lab(), 'host1', ...more)
    onHost1(...args)
    const timeout = 3 * BACK_WITHIN_MS
    await untilAnswered(lab().namespace('pod1.1'), lab().endpoint('pod3.1', 'ipv6').address, timeout)
    const route = () => onHost1('-6', 'route', 'show', 'fd00:10:244::/48')
    await expect.poll(route, { timeout }).toContain(`src ${SUBNET(1)}`)
    expect(onHost1('-6', 'address', 'show', 'flannel.1')).toContain(`${SUBNET(1)}/128`)
    await expectState(lab(), 'host1', 'ready')
  })

  test.each(['host1', 'host2'])('keep their IPv6 subnet over a restart of %s while a transfer runs', async (host) => {
    const identity = () => ({ ...identityOf(lab(), host), ipv6Subnet: statusOf(lab(), host).lease?.ipv6Subnet })
    const before = identity()
    const size = { mebibytes: 8, seconds: 3, held: true }
    const transfer = await startTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod2.1', 'ipv6'), size)
    await transfer.begun
    await killDaemon(lab(), host)
    await lab().restart(host)
    expect(identity()).toEqual(before)
    expect(before.ipv6Subnet).toMatch(/^fd00:10:244:\d::\/64$/)
    await transfer.finish()
  })

  describe('whose pods have a larger MTU than the tunnel', () => {
    const sizes = [48, 49, 1441, 1449, 1450, 1451, 1452, 1500]

    test.each([
      ['pod1.1', 'pod3.1'],
      ['pod1.1', 'pod2.1'],
      ['pod2.1', 'pod3.1'],
    ])('tell them the MTU, from %s to %s', (from, to) => {
      letPodsSendMore(lab())
      return expectSizes(lab(), from, to, sizes, { family: 'ipv6' })
    })

    test('tell them the MTU by the daemon’s own ICMP where the device has a larger one; TCP arrives', async () => {
      letPodsSendMore(lab())
      const { address } = lab().endpoint('pod3.1', 'ipv6')
      const pingThroughLargerDevice = () => {
        for (const host of ['host1', 'host3']) ipOn(lab(), host, 'link', 'set', 'flannel.1', 'mtu', '1500')
        ipOn(lab(), 'pod1.1', '-6', 'route', 'flush', 'cache')
        return onePing(lab(), 'pod1.1', address, 1451)
      }
      // The daemon checks the MTU of the device once a second, and may restore it before the ping.
      const ownAnswer = /From fd00:10:244:1:: .*Packet too big: mtu=1450/
      await expect.poll(pingThroughLargerDevice, { interval: 0 }).toMatch(ownAnswer)
      expect(ipOn(lab(), 'pod1.1', '-6', 'route', 'get', address)).toMatch(/\bmtu 1450\b/)
      await expectTransfer(lab().endpoint('pod3.1'), lab().endpoint('pod1.1', 'ipv6'), 4)
    })
  })

  test('account for every packet at the end, and have dropped none but the provoked', async () => {
    await eventually(() => expectCleanCounters(countersOf(lab(), 'host3'), ['outbound.dropped.too-big']))
  })
})

/** ICMPv6 with a body of zeros and no checksum, which the engine does not read. */
function icmp(
  type: number,
  source: string,
  destination: string,
  more: Parameters<typeof ipv6Packet>[2] = {},
): Uint8Array {
  const message = new Uint8Array(icmpv6.HEADER_LEN + 16)
  message[0] = type
  return ipv6Packet(PROTOCOL_ICMPV6, message, { source, destination, ttl: 255, ...more })
}

/** Router alert, RFC 2711. */
const ROUTER_ALERT = { ttl: 1, extensions: [[HOP_BY_HOP, Uint8Array.of(5, 2, 0, 0, 1, 0)]] } as const

/** Router and neighbour discovery (RFC 4861) and MLD (RFC 3810), which belong to a link and not into a tunnel. */
const LINK_LOCAL_PACKETS = [
  icmp(133, 'fe80::1', 'ff02::2'),
  icmp(133, '::', 'ff02::2'),
  icmp(134, 'fe80::1', 'ff02::1'),
  icmp(135, '::', 'ff02::1:ff00:1'),
  icmp(135, 'fd00:10:244:1::', 'ff02::1:ff00:2'),
  icmp(135, 'fd00:10:244:1::', 'fe80::2'),
  icmp(136, 'fe80::1', 'ff02::1'),
  icmp(130, 'fe80::1', 'ff02::1', ROUTER_ALERT),
  icmp(143, '::', 'ff02::16', ROUTER_ALERT),
]

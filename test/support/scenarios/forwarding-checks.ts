// What depends on the kind of forwarding: the bytes on the underlay for one packet of a pod, and the kernel's entries.
import { expect } from 'vitest'
import { formatMac, parseMac } from '../../../dataplane/index.ts'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import { hexOf } from '../../../dataplane/wire/field.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { countingBytes, type IpOptions, udpPacket, viewOf } from '../engine/packets.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { Capture } from '../lab/capture.ts'
import { expectedEntries, kernelEntries } from '../lab/kernel-entries.ts'
import { statusOf } from '../lab/lab-under-test.ts'

export type ForwardingCheck = (lab: Lab, family: IpFamily) => Promise<void>

const UDP_HEADER = 8
const OUTER_HEADER: Readonly<Record<IpFamily, number>> = { ipv4: 20, ipv6: 40 }
/** Destination port of the pod's packet. */
const POD_PORT = 5077
const TTL = 64

/**
 * Checks one UDP packet of pod1.1 to pod2.1 as it leaves host1. `none`: unchanged except for the TTL, which host1's kernel
 * decrements, and not in a tunnel. `vxlan`: behind UDP the same header and frame as flannel's kernel writes. `udp`: behind
 * UDP the packet alone, whose TTL flannel's proxy decrements once more. `underlay`: family of the hosts' addresses.
 */
export function expectOnUnderlay(
  encapsulation: 'vxlan' | 'udp' | 'none',
  underlay: IpFamily = 'ipv4',
): ForwardingCheck {
  return async (lab, family) => {
    const path = { source: lab.endpoint('pod1.1', family).address, destination: lab.endpoint('pod2.1', family).address }
    const packet = (ttl: number): IpOptions & { payload: Uint8Array } => ({ ...path, ttl, payload: countingBytes(100) })
    const build = (ttl: number) => udpPacket({ ...packet(ttl), destinationPort: POD_PORT, identification: 0x4d4d })
    const capture = await Capture.start({
      namespace: lab.namespace('host1'),
      direction: 'out',
      filter: underlay === 'ipv4' ? 'ip' : 'ip6',
    })
    const sender = NamespaceSocket[family](lab.namespace('pod1.1'), path.destination)
    await sender.write(build(TTL))
    sender.close()
    const inner = build(encapsulation === 'udp' ? TTL - 2 : TTL - 1)
    const before = encapsulation === 'none' ? 0 : OUTER_HEADER[underlay] + UDP_HEADER
    const payloads = () => capture.frames().map((frame) => frame.subarray(ethernet.HEADER_LEN + before))
    const mine = () => payloads().filter((bytes) => hexOf(bytes, '').includes(hexOf(inner.subarray(-100), '')))
    await expect.poll(() => mine().length).toBe(1)
    await capture.stop()
    const wanted = encapsulation === 'vxlan' ? inVxlan(lab, family, inner) : inner
    expect(hexOf(mine()[0]!, ' ')).toBe(hexOf(wanted, ' '))
  }
}

/** A host's tunnel that carries this family: where IPv6 has its own device, that one. */
function tunnelOf(lab: Lab, host: string, family: IpFamily) {
  const node = statusOf(lab, host).node!
  const { device, mac, underlayAddress } = (family === 'ipv6' ? node.ipv6Device : null) ?? node
  return { device, mac: parseMac(mac) ?? 0, underlayAddress, vni: node.vni }
}

/** The VXLAN header and frame from host1 to host2 around a packet. */
function inVxlan(lab: Lab, family: IpFamily, inner: Uint8Array): Uint8Array {
  const from = tunnelOf(lab, 'host1', family)
  const to = tunnelOf(lab, 'host2', family)
  const encap = vxlan.HEADER_LEN + ethernet.HEADER_LEN
  const frame = new Uint8Array(encap + inner.length)
  vxlan.emit({ flags: vxlan.FLAG_VNI_VALID, reserved1: 0, vni: from.vni, reserved2: 0 }, frame, 0)
  const type = family === 'ipv4' ? ethernet.ETHERTYPE_IPV4 : ethernet.ETHERTYPE_IPV6
  ethernet.write(viewOf(frame), vxlan.HEADER_LEN, to.mac, from.mac, type)
  frame.set(inner, encap)
  return frame
}

/** The kernel of host2 has for host1 one permanent neighbour, one FDB entry and one route, and no others on the device. */
export const expectKernelEntries: ForwardingCheck = async (lab, family) => {
  const { device } = tunnelOf(lab, 'host2', family)
  const { mac, underlayAddress } = tunnelOf(lab, 'host1', family)
  const { lease } = statusOf(lab, 'host1')
  const subnet = family === 'ipv4' ? lease!.subnet : lease!.ipv6Subnet!
  const peer = { subnet, mac: formatMac(mac), underlayAddress }
  expect(kernelEntries(lab.namespace('host2'), family, device)).toEqual(expectedEntries([peer], family))
}

// Frames on the underlay are those that the kernel's VXLAN sends for the same packets of a pod: host1 sends the packets twice,
// with the userspace and with the kernel dataplane, and the frames on its link are compared.
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
// @module-tag capture
import { beforeAll, describe, expect, test } from 'vitest'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { signal, waitGone } from '../../../src/host/process.ts'
import { startDaemon, waitReady } from '../../../src/learn/lab/daemon-process.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { LAB_DEFAULTS } from '../../../src/learn/lab/plan.ts'
import { IPV6_PACKETS, type Packets } from '../../support/engine/ipv6-kinds.ts'
import { countingBytes, icmpEcho, tcpPacket, udpPacket, viewOf } from '../../support/engine/packets.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { Capture } from '../../support/lab/capture.ts'
import { ipOn, labUnderTest, NO_KEEPALIVES, outputOn } from '../../support/lab/lab-under-test.ts'
import { notesOf, withoutFreeFields } from '../../support/wire/free-fields.ts'
import { BUSY_LAB, describeWireChecksums } from '../../support/wire/wire-checksums.ts'

const LAB = {
  name: 'bytes',
  hosts: 2,
  pods: 1,
  ipv6: true,
  underlay: 'wire',
  daemonArguments: [NO_KEEPALIVES],
} as const
const payload = (length: number) => countingBytes(length)
/** Flags and offset of a fragment whose other fragments are never sent. */
const FIRST_FRAGMENT = 0x2000
const LATER_FRAGMENT = 9
const FIRST_NUMBER = 0x1000

/** Packets of pod1.1 to pod2.1, each of which is sent once. */
const IPV4_PACKETS: Packets = {
  'an echo request': (path) => icmpEcho(path),
  'an echo request without payload': (path) => icmpEcho({ ...path, payload: payload(0) }),
  'an echo request of odd length': (path) => icmpEcho({ ...path, payload: payload(57) }),
  'UDP without payload': (path) => udpPacket(path),
  'UDP of one byte': (path) => udpPacket({ ...path, payload: payload(1) }),
  'UDP of odd length': (path) => udpPacket({ ...path, payload: payload(777) }),
  'UDP that fills the MTU': (path) => udpPacket({ ...path, payload: payload(1422) }),
  'UDP one byte below the MTU': (path) => udpPacket({ ...path, payload: payload(1421) }),
  'UDP without a checksum': (path) => udpPacket({ ...path, payload: payload(64), checksum: 'unused' }),
  'UDP with a wrong checksum': (path) => udpPacket({ ...path, payload: payload(64), checksum: 'bad' }),
  'a first fragment': (path) => udpPacket({ ...path, fragmentWord: FIRST_FRAGMENT, payload: payload(64) }),
  'a later fragment': (path) => udpPacket({ ...path, fragmentWord: LATER_FRAGMENT, payload: payload(64) }),
  'a TCP segment': (path) => tcpPacket({ ...path, payload: payload(100) }),
  'a TCP segment of odd length': (path) => tcpPacket({ ...path, payload: payload(1001) }),
  'a TCP segment that fills the MTU': (path) => tcpPacket({ ...path, payload: payload(1410) }),
  'a SYN with options': (path) =>
    tcpPacket({ ...path, flags: tcp.FLAG_SYN, tcpOptions: Uint8Array.of(2, 4, 5, 0x82, 1, 1, 4, 2) }),
  'a packet with DSCP': (path) => udpPacket({ ...path, tos: 0xb8, payload: payload(20) }),
  'ECT(1)': (path) => udpPacket({ ...path, tos: 1, payload: payload(20) }),
  'ECT(0)': (path) => tcpPacket({ ...path, tos: 2, payload: payload(20) }),
  CE: (path) => tcpPacket({ ...path, tos: 3, payload: payload(20) }),
  'CE with DSCP': (path) => icmpEcho({ ...path, tos: 0xbb }),
  'IPv4 without DF': (path) => udpPacket({ ...path, fragmentWord: 0, payload: payload(20) }),
  'a TTL about to end': (path) => udpPacket({ ...path, ttl: 2, payload: payload(20) }),
  'IPv4 options': (path) => udpPacket({ ...path, options: new Uint8Array(8).fill(1), payload: payload(20) }),
}

const FAMILIES: readonly (readonly [IpFamily, Packets])[] = [
  ['ipv4', IPV4_PACKETS],
  ['ipv6', IPV6_PACKETS],
]
const NAMES = FAMILIES.flatMap(([, packets]) => Object.keys(packets))

/** Sends every packet of a family once and returns the frames that leave host1 for them. */
async function framesOf(lab: Lab, [family, packets]: (typeof FAMILIES)[number]): Promise<Uint8Array[]> {
  const source = lab.endpoint('pod1.1', family).address
  const destination = lab.endpoint('pod2.1', family).address
  expect(await lab.ping('pod1.1', 'pod2.1', { family })).toMatchObject({ received: 1 }) // from then on neighbours are known
  const capture = await Capture.start({
    namespace: lab.namespace('host1'),
    direction: 'out',
    filter: 'udp dst port 8472',
  })
  const sender = NamespaceSocket[family](lab.namespace('pod1.1'), destination)
  for (const [index, build] of Object.values(packets).entries()) {
    const number = FIRST_NUMBER + index
    await sender.write(build({ source, destination, ttl: 64, identification: number, flowLabel: number }))
  }
  sender.close()
  await expect.poll(() => capture.frames().length).toBeGreaterThanOrEqual(Object.keys(packets).length)
  // Flows have different source ports and no order among each other.
  return (await capture.stop()).sort((a, b) => innerNumber(a) - innerNumber(b))
}

/** The number that the test gave to the packet: IPv4's identification, IPv6's flow label. */
function innerNumber(frame: Uint8Array): number {
  const notes = notesOf(frame)
  const label = notes.find(({ layer, name }) => layer === 'IPv6' && name === 'flowLabel')
  if (label !== undefined) return viewOf(frame).getUint32(label.at - 1) & 0xfffff
  const identification = notes.findLast(({ layer, name }) => layer === 'IPv4' && name === 'identification')
  if (identification === undefined) throw new Error('no inner header in the frame')
  return viewOf(frame).getUint16(identification.at)
}

/** Replaces the daemon on host1 by one with the kernel dataplane; lease and MAC stay. */
async function changeToKernelDataplane(lab: Lab): Promise<void> {
  const host = lab.host('host1')
  if (host.daemon !== null) {
    signal(host.daemon, 'SIGTERM')
    expect(await waitGone([host.daemon], 20_000)).toBe(true)
  }
  ipOn(lab, 'host1', 'link', 'delete', 'flannel.1')
  const daemon = startDaemon({ ...LAB_DEFAULTS, ...LAB }, { ...host, dataplane: 'kernel' })
  await waitReady(lab.name, { ...host, daemon }, 1)
}

describe('the frame on the wire', () => {
  const lab = labUnderTest(LAB)
  let ours: Uint8Array[] = []
  let kernels: Uint8Array[] = []

  beforeAll(async () => {
    await outputOn(lab(), 'host1', 'ethtool', '-K', 'eth0', 'gro', 'off')
  })

  test('is captured from both dataplanes', async () => {
    const all = async () => [...(await framesOf(lab(), FAMILIES[0]!)), ...(await framesOf(lab(), FAMILIES[1]!))]
    ours = await all()
    await changeToKernelDataplane(lab())
    kernels = await all()
    expect(ours).toHaveLength(NAMES.length)
    expect(kernels).toHaveLength(ours.length)
  })

  describe.each(NAMES.map((name, index) => [name, index] as const))('for %s', (_, index) => {
    test('is that of the kernel, byte for byte', () => {
      expect(withoutFreeFields(ours[index]!)).toBe(withoutFreeFields(kernels[index]!))
    })

    test('has correct outer checksums', () => {
      for (const notes of [ours[index]!, kernels[index]!].map(notesOf)) {
        const vxlan = notes.findIndex(({ layer }) => layer === 'VXLAN')
        const outer = notes.slice(0, vxlan)
        expect(outer.filter(({ problem }) => problem !== undefined)).toEqual([])
        const checksum = outer.find(({ layer, name }) => layer === 'UDP' && name === 'checksum')
        expect(checksum?.value).not.toMatch(/^0(x0+)?$/)
      }
    })
  })
})

describe('under load', () => {
  describeWireChecksums(labUnderTest({ name: 'checksums', ...BUSY_LAB }), 5000)
})

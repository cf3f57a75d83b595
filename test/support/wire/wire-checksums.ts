// Every packet that a host sends under load, verified by tshark with all of its checksum checks. One captured frame is
// damaged on purpose, which proves that the checks are on. For the short and the long suite.
import { describe, expect, test } from 'vitest'
import { IP_FAMILIES, type IpFamily } from '../../../src/base/ip-family.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { ip } from '../host/own-namespace.ts'
import { Capture } from '../lab/capture.ts'
import { dissect } from './tshark.ts'

const CHECKSUMS = ['ip', 'udp', 'tcp', 'icmp', 'icmpv6'].map((protocol) => `${protocol}.checksum.status`)
const MALFORMED = '_ws.malformed'
/** tshark's names for the state of a checksum. */
const BAD = '0'
const GOOD = '1'

export const BUSY_LAB = { hosts: 2, pods: 2, ipv6: true, underlay: 'wire' } as const

/** `lab` has the options of {@link BUSY_LAB}. `wanted` is the number of frames for each family of the pods' addresses. */
export function describeWireChecksums(lab: () => Lab, wanted: number): void {
  describe.each(IP_FAMILIES)(`${wanted} frames of a busy host with %s inside, read by tshark`, (family) => {
    const ipv6 = family === 'ipv6'
    /** IPv6 has no header checksum. */
    const headers = ipv6 ? GOOD : `${GOOD},${GOOD}`
    const echo = `${ipv6 ? 'icmpv6' : 'icmp'}.checksum.status`

    test('are whole and right, except the damaged one', { tags: ['tshark', 'iperf3'] }, async () => {
      const frames = await busyFrames(lab(), wanted, family)
      expect(frames.length).toBeGreaterThanOrEqual(wanted)
      const planted = frames.findIndex((frame, index) => index > wanted / 2 && frame.length > 1000)
      frames[planted] = damaged(frames[planted]!)
      const dissected = dissect(frames, [...CHECKSUMS, MALFORMED, 'vxlan.vni'])
      const values = (index: number, field: string) => dissected[index]?.get(field) ?? []
      const wrong = (index: number) =>
        values(index, MALFORMED).length > 0 || CHECKSUMS.some((field) => values(index, field).includes(BAD))
      const found = frames.map((_, index) => index).filter(wrong)
      const fields = found.slice(0, 5).map((index) => Object.fromEntries(dissected[index]!))
      expect(found, JSON.stringify(fields)).toEqual([planted])
      // The daemon's batch probes are pings of IPv4, whichever family the pods use.
      const headersOf = (index: number) =>
        values(index, 'icmp.checksum.status').length > 0 ? `${GOOD},${GOOD}` : headers
      const unchecked = (index: number) =>
        values(index, 'ip.checksum.status').join() !== headersOf(index) ||
        values(index, 'udp.checksum.status')[0] !== GOOD ||
        values(index, 'vxlan.vni').join() !== '1'
      expect(frames.map((_, index) => index).filter(unchecked)).toEqual([planted].filter(unchecked))
      const inside = (field: string) => dissected.filter((frame) => frame.get(field)?.at(-1) === GOOD).length
      console.log(`${frames.length} frames: ${inside('tcp.checksum.status')} TCP, ${inside(echo)} ICMP`)
      expect(inside('tcp.checksum.status')).toBeGreaterThan(wanted / 4)
      expect(inside(echo)).toBeGreaterThan(3)
    })
  })
}

/** Frames that leave host1 while its pods send TCP, UDP, datagrams in fragments and pings. */
async function busyFrames(lab: Lab, count: number, family: IpFamily): Promise<Uint8Array[]> {
  for (const host of ['host1', 'host2']) {
    ip('netns', 'exec', lab.namespace(host), 'ethtool', '-K', 'eth0', 'gro', 'off')
  }
  const capture = await Capture.start({
    namespace: lab.namespace('host1'),
    device: 'eth0',
    direction: 'out',
    filter: 'udp dst port 8472',
    count,
  })
  while (capture.isRunning) {
    await Promise.all([
      lab.iperf('pod1.1', 'pod2.1', { family, seconds: 1, bitrate: '200M' }),
      lab.iperf('pod1.2', 'pod2.2', { family, seconds: 1, udp: true, bitrate: '5M', lengthBytes: 1111 }),
      lab.iperf('pod1.2', 'pod2.1', { family, seconds: 1, udp: true, bitrate: '3M', lengthBytes: 4001 }),
      lab.ping('pod1.1', 'pod2.2', { family, count: 20, sizeBytes: 99 }),
    ])
  }
  return capture.stop()
}

/** The frame with one bit of its last byte inverted. */
function damaged(frame: Uint8Array): Uint8Array {
  const copy = frame.slice()
  copy[copy.length - 1]! ^= 0x01
  return copy
}

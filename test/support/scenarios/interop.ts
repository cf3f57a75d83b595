// Userspace and kernel VXLAN in one lab: host1 and host3 have the userspace dataplane, host2 the kernel's. What must hold
// on every underlay, with and without outer checksums, for the short and the long suite.

import { describe, expect, test } from 'vitest'
import type { WorkerDriver } from '../../../dataplane/index.ts'
import { FAMILY_NAMES, IP_VERSIONS, type IpFamily } from '../../../src/base/ip-family.ts'
import { sendDatagrams } from '../../../src/bench/measures.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { UnderlayKind } from '../../../src/learn/lab/plan.ts'
import { startResponder } from '../../../src/learn/lab/responders.ts'
import {
  countersOf,
  eventually,
  expectCleanCounters,
  expectPodsReachEachOther,
  ipOn,
  labUnderTest,
} from '../lab/lab-under-test.ts'
import { expectEveryDatagram, expectFewLostSegments } from '../lab/lossless.ts'
import { expectTransfer } from '../lab/transfer.ts'

/** Sending and receiving pod. */
export const TO_KERNEL = ['pod1.1', 'pod2.1'] as const
export const FROM_KERNEL = ['pod2.1', 'pod3.1'] as const
export const TO_USERSPACE = ['pod3.1', 'pod1.1'] as const

/** All six directions between the three hosts. */
export const DIRECTIONS = [TO_KERNEL, FROM_KERNEL, TO_USERSPACE].flatMap(([from, to]) => [
  [from, to] as const,
  [to, from] as const,
])

/** Length of each measurement. */
const SECONDS = 1
const PINGS = 20
/** On a busy machine a process may get no time during a measurement, which is then repeated. */
const REPEATED = { interval: 0 }
/** How long datagrams may be in flight after the last one was sent. */
const IN_FLIGHT_MS = 2000
/** Bits per second. A tunnel that loses merged packets, or those with partial checksums, reaches a few Mbit/s. */
const LEAST_TCP: Record<WorkerDriver, number> = { offload: 100e6, plain: 20e6, dgram: 20e6, raw: 20e6 }
/** TCP is offered so many times that rate. A stream without a limit would keep all cores busy. */
const TCP_HEADROOM = 3
const LARGEST_LOSS = 0.001
const BITS_PER_SECOND = 100e6
/** Bytes of a datagram. */
const LENGTH = 1400

export interface InteropOptions {
  readonly underlay: UnderlayKind
  /** True if the kernel's device computes outer checksums. */
  readonly udpChecksum: boolean
  readonly directions: readonly (readonly [string, string])[]
  /** False leaves out the tests of rates, which need a share of the CPU. Default: true. */
  readonly measuresRates?: boolean
  /** Of the userspace hosts. */
  readonly driver?: WorkerDriver
  /** Which addresses of the pods are used; 4 when left out. */
  readonly family?: IpFamily
}

export function describeInterop(options: InteropOptions): void {
  const { underlay, udpChecksum, directions, driver = 'offload', family = 'ipv4', measuresRates = true } = options
  const checksum = udpChecksum ? 'udpcsum' : 'noudpcsum'
  describe(`a kernel peer of the ${driver} driver over ${underlay}, ${checksum}, ${FAMILY_NAMES[family]} inside`, () => {
    const daemonArguments = ['--driver', driver]
    const name = `${driver === 'offload' ? 'interop' : driver}${underlay}${IP_VERSIONS[family]}`
    const ipv6 = family === 'ipv6'
    const lab = labUnderTest({ name, pods: 1, kernel: ['host2'], underlay, ipv6, udpChecksum, daemonArguments })

    test('has the kind of outer checksum that was configured', () => {
      const [link] = JSON.parse(ipOn(lab(), 'host2', '-json', '-d', 'link', 'show', 'flannel.1'))
      expect(link.linkinfo.info_data.udp_csum).toBe(udpChecksum)
    })

    test('every ping between its pods and those of the other nodes is answered', () =>
      expectPodsReachEachOther(lab(), PINGS, family))

    test.each(directions)('loses few TCP segments and no datagram from %s to %s', async (from, to) => {
      await expectFewLostSegments(lab().endpoint(from), lab().endpoint(to, family))
      await expectEveryDatagram(lab().endpoint(from), lab().endpoint(to, family))
    })

    const measured = measuresRates ? directions : []
    const label = `${underlay} ${checksum}`
    test.each(measured)('carries TCP from %s to %s', async (from, to) => {
      const measure = async () => {
        const bitrate = String(TCP_HEADROOM * LEAST_TCP[driver])
        const { bitsPerSecond } = await lab().iperf(from, to, { seconds: SECONDS, bitrate, family })
        console.log(`${label} ${from} → ${to}: TCP ${(bitsPerSecond / 1e9).toFixed(2)} Gbit/s`)
        return bitsPerSecond
      }
      await expect.poll(measure, REPEATED).toBeGreaterThan(LEAST_TCP[driver])
    })

    test.each(measured)('carries 100 Mbit/s of UDP from %s to %s with at most 0.1 % lost', (from, to) =>
      expectNoLoss({ lab: lab(), from, to, family }, label),
    )

    test.each(directions)('transfers 8 MiB unharmed from %s to %s', (from, to) =>
      expectTransfer(lab().endpoint(from), lab().endpoint(to, family), 8),
    )

    test.each(['host1', 'host3'])('%s accounts for every packet and has dropped none', async (host) => {
      await eventually(() => {
        const counters = countersOf(lab(), host)
        expect(counters['inbound.packets.read']).toBeGreaterThan(2 * PINGS)
        expectCleanCounters(counters)
      })
    })
  })
}

interface UdpLoad {
  readonly lab: Lab
  readonly from: string
  readonly to: string
  readonly family: IpFamily
}

async function expectNoLoss(load: UdpLoad, label: string): Promise<void> {
  const print = (share: number, by: string) => {
    console.log(`${label} ${load.from} → ${load.to}: UDP ${(100 * share).toFixed(3)} % lost ${by}`)
    return share
  }
  if (print(await lossByIperf(load), 'by iperf3') <= LARGEST_LOSS) return
  const measure = async () => print(await exactLoss(load), 'by the network')
  await expect.poll(measure, REPEATED).toBeLessThanOrEqual(LARGEST_LOSS)
}

/** Share of datagrams that did not reach the receiver's socket; 1 when iperf3 could not send at its rate. */
async function lossByIperf({ lab, from, to, family }: UdpLoad): Promise<number> {
  const { packets, lostPackets, overflowedPackets } = await lab.iperf(from, to, {
    seconds: SECONDS,
    udp: true,
    bitrate: '100M',
    lengthBytes: LENGTH,
    family,
  })
  if (packets === null || packets < (0.9 * BITS_PER_SECOND * SECONDS) / (8 * LENGTH)) return 1
  return ((lostPackets ?? Number.NaN) - (overflowedPackets ?? 0)) / packets
}

/**
 * The same load, counted without iperf3: when that gets no time for some 20 ms, its receive buffer overflows with datagrams
 * that have crossed the network.
 */
async function exactLoss({ lab, from, to, family }: UdpLoad): Promise<number> {
  const target = lab.endpoint(to, family)
  const rate = Math.round(BITS_PER_SECOND / (8 * LENGTH))
  const { lossPercent } = await sendDatagrams(
    {
      namespace: lab.namespace(from),
      address: target.address,
      pids: [],
      stateDirectories: [],
      respond: (kind) => startResponder(kind, target),
    },
    { lengthBytes: LENGTH, seconds: SECONDS, rate, inFlightMs: IN_FLIGHT_MS },
  )
  return lossPercent / 100
}

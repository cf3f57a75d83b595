// Which reads of the TUN are joined, and that all others pass unchanged and in order.
import { describe, expect, test } from 'vitest'
import { EIO } from '../../../../dataplane/driver/errno.ts'
import { Counters } from '../../../../dataplane/engine/accounting/counters.ts'
import { READ_BYTES } from '../../../../dataplane/engine/outbound/frames.ts'
import { SMALL_BYTES, TunReader } from '../../../../dataplane/engine/outbound/tun-reader.ts'
import { ReadyQueues } from '../../../../dataplane/engine/scheduler/ready-queues.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { FLAG_ACK, FLAG_FIN, FLAG_PSH } from '../../../../dataplane/wire/tcp.ts'
import { FAMILIES } from '../../../support/engine/families.ts'
import { countingBytes, fromTun, superFromTun } from '../../../support/engine/packets.ts'

const MSS = 1000
const STREAM = countingBytes(100_000)
/** The sequence number wraps within the first packet. */
const FIRST_SEQUENCE = 2 ** 32 - 500
const memory = new PacketMemory(2 ** 20)

/** Returns what the engine reads of a TUN that gives these packets and negative errnos. */
function readAll(given, counters = new Counters()) {
  memory.reset()
  const waiting = [...given]
  const read = (to) => {
    const next = waiting.shift() ?? 0
    if (typeof next === 'number') return next
    memory.bytes.set(next, to)
    return next.length
  }
  const device = new TunReader(memory, { read }, new ReadyQueues(1), counters)
  device.queues.setAll(true)
  const at = memory.reserve(READ_BYTES)
  const results = []
  for (let bytes = device.read(at, READ_BYTES); bytes !== 0; bytes = device.read(at, READ_BYTES)) {
    results.push(bytes < 0 ? bytes : memory.bytes.slice(at, at + bytes))
  }
  return results
}

describe.for(FAMILIES)('$name', ({ tcpPacket, icmpEcho, pod, withOptions }) => {
  /** A super-packet with that range of the stream. */
  function part(from, to, options = {}, mss = MSS) {
    const data = { sequence: (FIRST_SEQUENCE + from) >>> 0, payload: STREAM.subarray(from, to) }
    return superFromTun(tcpPacket({ ...data, flags: FLAG_ACK | FLAG_PSH, checksum: 'partial', ...options }), mss)
  }

  test('consecutive super-packets become the one that the pod could have sent, up to a short segment', () => {
    const counters = new Counters()
    const given = [part(0, 2000), part(2000, 5000), part(5000, 6500), part(6500, 8500)]
    expect(readAll(given, counters)).toEqual([part(0, 6500), part(6500, 8500)])
    expect(counters.get('outbound.calls.read')).toBe(2)
  })

  test('a packet grows only while it is small', () => {
    const given = Array.from({ length: 20 }, (_, index) => part(2000 * index, 2000 * (index + 1)))
    expect(readAll(given)).toEqual([part(0, SMALL_BYTES), part(SMALL_BYTES, 40_000)])
  })

  test('a packet that was read ahead is joined with its own successors', () => {
    const given = [part(0, 2000), part(4000, 6000), part(6000, 8000)]
    expect(readAll(given)).toEqual([part(0, 2000), part(4000, 8000)])
  })

  test.for([
    ['a retransmission', part(0, 2000)],
    ['another port', part(2000, 4000, { sourcePort: 9 })],
    ['another pod', part(2000, 4000, { source: pod(1, 99) })],
    ['another ACK', part(2000, 4000, { acknowledgment: 77 })],
    ['a congestion mark', part(2000, 4000, { tos: 3 })],
    ['a FIN', part(2000, 4000, { flags: FLAG_ACK | FLAG_PSH | FLAG_FIN })],
    ['IP options', part(2000, 4000, withOptions)],
    ['another segment size', part(2000, 4000, {}, 500)],
    ['a large super-packet', part(2000, 66_000)],
    ['a truncated packet', part(2000, 4000).slice(0, 40)],
    ['a ping', fromTun(icmpEcho())],
    ['an error', -EIO],
  ])('%s follows unchanged', ([, next]) => {
    expect(readAll([part(0, 2000), next])).toEqual([part(0, 2000), next])
  })
})

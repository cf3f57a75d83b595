// The short cuts of a live capture, against a table that gets every copy from the general reader and keeps every connection.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ethernet, ipv4, ipv6, tcp } from '../../../../dataplane/headers.ts'
import type { Observation } from '../../../../src/tools/connections/observation.ts'
import { cookedSighting, observeFrame } from '../../../../src/tools/connections/observe-frame.ts'
import { ConnectionOverview } from '../../../../src/tools/connections/overview.ts'
import type { AssessedConnection } from '../../../../src/tools/connections/verdict.ts'
import { NodeCapture } from '../../../../src/tools/live-capture/node-capture.ts'
import { RecordCursor } from '../../../../src/tools/live-capture/record-cursor.ts'

const RUN = { number: 1, filter: 'both-ways' } as const
const { FLAG_SYN: SYN, FLAG_ACK: ACK, FLAG_FIN: FIN } = tcp
const DEVICES = { tunnel: 3, veth: 5 }
/** pcap with microseconds, a snap length of 200 and the link type LINUX_SLL2. */
const FILE_HEADER = Buffer.from('d4c3b2a1020004000000000000000000c800000014010000', 'hex')

/** `lost-here`: the node drops the segment. `lost-behind`: it vanishes after the node. */
type Fate = 'arrives' | 'lost-here' | 'lost-behind'

/** Writes what the server's node captures of one connection. */
class Conversation {
  readonly records: Buffer[] = []
  readonly #port: number
  readonly #isIpv6: boolean
  readonly #next: { client: number; server: number }
  timeMs: number

  constructor(port: number, isIpv6: boolean, sequence: number, timeMs = 1000) {
    this.#port = port
    this.#isIpv6 = isIpv6
    this.#next = { client: sequence, server: (sequence ^ 0x5555_5555) >>> 0 }
    this.timeMs = timeMs
    this.send('client', SYN)
    this.send('server', SYN | ACK)
    this.send('client', ACK)
  }

  send(from: 'client' | 'server', flags: number, bytes = 0, fate: Fate = 'arrives', window = 500): void {
    const isClient = from === 'client'
    const acknowledgment = flags & ACK ? this.#next[isClient ? 'server' : 'client'] : 0
    const header = Buffer.alloc(tcp.HEADER_LEN)
    header.writeUInt16BE(isClient ? this.#port : 80, 0)
    header.writeUInt16BE(isClient ? 80 : this.#port, 2)
    header.writeUInt32BE(this.#next[from], 4)
    header.writeUInt32BE(acknowledgment, 8)
    header.writeUInt16BE(0x5000 | flags, 12)
    header.writeUInt16BE(window, 14)
    const packet = Buffer.concat([this.#ipHeader(isClient, header.length + bytes), header])
    this.#record(packet, bytes, isClient ? DEVICES.tunnel : DEVICES.veth, false)
    if (fate !== 'lost-here') this.#record(packet, bytes, isClient ? DEVICES.veth : DEVICES.tunnel, true)
    if (fate === 'arrives') this.#next[from] = (this.#next[from] + bytes + (flags & (SYN | FIN) ? 1 : 0)) >>> 0
  }

  /** The keepalive of the client has the number of its last byte. */
  sendKeepalive(fate: Fate): void {
    const { client } = this.#next
    this.#next.client = (client - 1) >>> 0
    this.send('client', ACK, 0, fate)
    this.#next.client = client
  }

  request(): void {
    this.send('client', ACK, 40)
    this.send('server', ACK, 7000)
    this.send('client', ACK)
  }

  close(): void {
    this.send('server', FIN | ACK)
    this.send('client', FIN | ACK)
    this.send('server', ACK)
  }

  #ipHeader(isClient: boolean, payloadBytes: number): Buffer {
    const hosts = this.#isIpv6 ? [2, 1].map((host) => `fd00000${host}${'0'.repeat(23)}2`) : ['0af40202', '0af40102']
    const addresses = (isClient ? hosts : hosts.toReversed()).join('')
    const length = (bytes: number) => bytes.toString(16).padStart(4, '0')
    if (this.#isIpv6) return Buffer.from(`60000000${length(payloadBytes)}0640${addresses}`, 'hex')
    const header = Buffer.from(`4500${length(ipv4.HEADER_LEN + payloadBytes)}0000400040060000${addresses}`, 'hex')
    header.writeUInt16BE(ipv4.computeChecksum(header, 0), ipv4.CHECKSUM_OFFSET)
    return header
  }

  #record(packet: Buffer, payloadBytes: number, device: number, isOutgoing: boolean): void {
    this.timeMs += 0.25
    const cooked = Buffer.alloc(20)
    cooked.writeUInt16BE(packet.length > ipv6.HEADER_LEN ? ethernet.ETHERTYPE_IPV6 : ethernet.ETHERTYPE_IPV4, 0)
    cooked.writeUInt32BE(device, 4)
    cooked[10] = isOutgoing ? 4 : 0
    const captured = cooked.length + packet.length
    const times = [Math.floor(this.timeMs / 1000), 1000 * (this.timeMs % 1000)]
    const header = Uint32Array.of(...times, captured, captured + payloadBytes)
    this.records.push(Buffer.concat([new Uint8Array(header.buffer), cooked, packet]))
  }
}

function readEveryCopy(records: readonly Buffer[]): Observation[] {
  const cursor = new RecordCursor()
  cursor.append(Buffer.concat([FILE_HEADER, ...records]))
  const packets: Observation[] = []
  while (cursor.advance()) {
    const layout = cursor.layout()
    const packet = observeFrame(layout, cookedSighting(cursor.timeMs, cursor.first, layout)!, 0)!
    const isAtSender = packet.direction === 'in' && packet.source.port === '80'
    packets.push({ ...packet, run: RUN, node: 'host1', isAtSender })
  }
  return packets
}

async function readLive(records: readonly Buffer[]): Promise<Observation[]> {
  const chunks = [Buffer.concat([FILE_HEADER, ...records])]
  const tap = { delayMs: 0, read: () => chunks.pop() ?? null, statistics: () => ({ timeMs: 0, missed: 0 }), close() {} }
  const node = new NodeCapture({
    ...{ name: 'host1', subnets: ['10.244.1.0/24', 'fd00:1::/64'], netns: undefined, enter: [], run: RUN },
    ...{ filter: '', snapBytes: 200, bufferBytes: 0, hidesOwnProbes: false, taps: [async () => tap] },
    onGap() {},
    warn() {},
  })
  await node.start()
  const packets: Observation[] = []
  for (node.next(); node.packet !== null; node.next()) packets.push(node.packet)
  return packets
}

function verdictsOf(packets: readonly Observation[], retiresEarly = false) {
  const retired: AssessedConnection[] = []
  const { table } = new ConnectionOverview((connection) => retired.push(connection))
  table.retiresEarly = retiresEarly
  for (const [index, packet] of packets.entries()) table.add({ ...packet, number: index + 1 })
  table.context.advance(packets.at(-1)!.timeMs! + 2000)
  return [...retired, ...table.verdicts()].map(
    ({ client, outcome, text, roundTripMs, longestWaitMs, data, lastSeen }) => {
      const bytes = [data?.sentBytes, data?.retransmittedBytes]
      return { client, outcome, text, roundTripMs, longestWaitMs, bytes, lastSeen: lastSeen?.direction }
    },
  )
}

const sides = fc.constantFrom('client', 'server')
const stepsWith = (fate: Fate) =>
  fc.oneof(
    fc.constant((talk: Conversation) => talk.request()),
    fc
      .tuple(sides, fc.integer({ min: 1, max: 4 }), fc.boolean())
      .map(([from, losses, recovers]) => (talk: Conversation) => {
        for (let sent = 0; sent < losses; sent++) {
          talk.send(from, ACK, 1400, fate)
          talk.timeMs += 200
        }
        if (!recovers) return
        talk.send(from, ACK, 1400)
        talk.send(from === 'client' ? 'server' : 'client', ACK)
      }),
    fc.boolean().map((isLost) => (talk: Conversation) => {
      for (let sent = 0; sent < 3; sent++) {
        talk.timeMs += 1000
        talk.sendKeepalive(isLost ? fate : 'arrives')
        if (!isLost) talk.send('server', ACK)
      }
    }),
    fc.constantFrom(10, 500).map((closedMs) => (talk: Conversation) => {
      talk.send('client', ACK, 0, 'arrives', 0)
      talk.timeMs += closedMs
      talk.send('client', ACK)
    }),
  )

/** The losses of one connection have one place. Where they have two, the live capture names that of the retransmissions. */
const scripts = fc
  .constantFrom<Fate>('lost-here', 'lost-behind')
  .chain((fate) => fc.array(stepsWith(fate), { maxLength: 5 }))

test('leaving out copies changes no verdict, also in a capture that begins late', async () => {
  const drawn = [scripts, fc.boolean(), fc.boolean(), fc.nat(0xffff_ffff), fc.nat(7)] as const
  await fc.assert(
    fc.asyncProperty(...drawn, async (script, isIpv6, closes, sequence, missed) => {
      const talk = new Conversation(40_000, isIpv6, sequence)
      talk.request()
      for (const step of script) step(talk)
      if (closes) talk.close()
      const records = talk.records.slice(missed)
      expect(verdictsOf(await readLive(records))).toEqual(verdictsOf(readEveryCopy(records)))
    }),
  )
})

test.each([false, true])('a busy connection is read once, as the general reader does (IPv6: %s)', async (isIpv6) => {
  const talk = new Conversation(40_000, isIpv6, 0xffff_ff00)
  for (let count = 0; count < 10; count++) talk.request()
  const needed = readEveryCopy(talk.records).filter(({ direction }, index) => direction === 'in' || index < 4)
  expect(await readLive(talk.records)).toEqual(needed)
})

test('a late packet of a connection that has retired early is no further connection, and its ports serve again', () => {
  const talks = Array.from(
    { length: 200 },
    (_, index) => new Conversation(40_000 + index, false, index << 20, 100 * index),
  )
  for (const talk of talks) {
    talk.request()
    talk.close()
  }
  const records = talks.flatMap((talk) => talk.records)
  const first = talks[0]!
  first.timeMs = 30_000
  first.send('server', ACK)
  const again = new Conversation(40_000, false, 77, 31_000)
  again.request()
  const packets = readEveryCopy([...records, ...first.records.slice(-2), ...again.records])
  expect(verdictsOf(packets, true)).toHaveLength(201)
  expect(verdictsOf(packets, true)).toEqual(verdictsOf(packets))
})

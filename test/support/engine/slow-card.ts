// A worker's outbound direction in front of simulated links, on a clock of its own. Each link is a FIFO with a rate, which
// charges a message to its socket until the message has left. Pods are senders with a fixed window, or with a fixed rate.
import { SendQueues } from '../../../dataplane/driver/send-queues.ts'
import { encapsulationOf } from '../../../dataplane/encap/choose.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { ENGINE_MEMORY_BYTES, Engine } from '../../../dataplane/engine/engine.ts'
import { ScheduledReceiver } from '../../../dataplane/engine/inbound/scheduled-receiver.ts'
import { CardBacklog } from '../../../dataplane/engine/outbound/card-backlog.ts'
import { ScheduledDevice } from '../../../dataplane/engine/outbound/scheduled-device.ts'
import { Backlog } from '../../../dataplane/engine/scheduler/backlog.ts'
import { ReadyQueues } from '../../../dataplane/engine/scheduler/ready-queues.ts'
import { TrafficMeter } from '../../../dataplane/engine/scheduler/traffic-meter.ts'
import { encodeForwardingTable } from '../../../dataplane/forwarding/forwarding-table.ts'
import { gather } from '../../../dataplane/io/memory/memory-device.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { DEFAULT_BACKLOG_BYTES, DEFAULT_ENGINE_SETTINGS } from '../../../dataplane/settings.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import { Turns } from '../../../dataplane/worker/turns.ts'
import { entryFor, MTU, NODE_A, VNI } from './engine-pair.ts'
import { fromTun, ip, superFromTun, tcpPacket, udpPacket, viewOf } from './packets.ts'

export const MSS = 1398
const SUPER_PACKET_PAYLOAD = 46 * MSS
const TUNNEL_BYTES = 22
const IP_BYTES = 20
/** TCP's sequence number, and the serial that the pods here write into a datagram's payload. */
const SERIAL_OFFSET = { tcp: IP_BYTES + 4, udp: IP_BYTES + 8 }
const STEP_MS = 0.25
const SOCKETS = 64
const PEERS = [2, 3].map((host) => ({ underlay: `192.0.2.${host}`, subnet: `10.244.${host}.0`, mac: host }))

const memory = new PacketMemory(ENGINE_MEMORY_BYTES + 2 * DEFAULT_BACKLOG_BYTES)

export class Link {
  /** Messages, the oldest first. */
  queue = []
  queuedBytes = 0
  maxQueuedBytes = 0
  #credit = 0

  /** A message stays charged for `latencyMs` after it has had its turn, as on Wi-Fi. */
  constructor(megabits, latencyMs = 0) {
    this.megabits = megabits
    this.latencyMs = latencyMs
  }

  push(message) {
    this.queue.push(message)
    this.queuedBytes += message.bytes
    this.maxQueuedBytes = Math.max(this.maxQueuedBytes, this.queuedBytes)
  }

  /** Returns the messages that leave in one step. */
  step() {
    const sent = []
    this.#credit += 125 * this.megabits * STEP_MS
    while (this.queue.length > 0 && this.#credit >= this.queue[0].bytes) {
      sent.push(this.queue.shift())
      this.#credit -= sent.at(-1).bytes
      this.queuedBytes -= sent.at(-1).bytes
    }
    if (this.queue.length === 0) this.#credit = 0
    return sent
  }
}

/** `links` has the link of each peer. With `sockets: 1` all flows share one socket. */
export function slowCard(links, { sockets = SOCKETS, backlogBytes = DEFAULT_BACKLOG_BYTES } = {}) {
  memory.reset()
  const meter = new TrafficMeter(memory.view)
  const counters = new Counters()
  const tun = []
  const charged = Array(sockets).fill(0)
  const queues = new SendQueues(sockets, (socket) => charged[socket])
  const flows = new Map()
  const tasks = []
  let completing = []
  let lastTurnMs = 0
  meter.nowMs = 1_000_000

  const send = (batch) => {
    for (let message = 0; message < batch.count; message++) {
      const peer = batch.peer[message] | 0
      const data = gather(memory, batch.iovecAt(message), batch.iovecCount[message])
      const packets = []
      for (let at = 0; at < data.length; at += batch.frameBytes[message]) {
        packets.push(data.subarray(at + TUNNEL_BYTES, at + batch.frameBytes[message]))
      }
      const socket = portOf(packets[0]) % sockets
      const isWatched = queues.watches(data.length)
      if (isWatched) queues.beforeSend(socket, peer)
      charged[socket] += data.length
      links[PEERS.findIndex(({ underlay }) => (ip(underlay) | 0) === peer)].push({
        socket,
        bytes: data.length,
        packets,
      })
      if (isWatched) queues.afterSend(socket, peer)
    }
  }
  const read = (at) => {
    const packet = tun.shift() ?? new Uint8Array()
    memory.bytes.set(packet, at)
    return packet.length
  }
  const socket = { maxSegments: 63, senders: 4096, queues, receive: () => 0, send }
  const ready = () => new ReadyQueues(1, () => undefined)
  const device = new ScheduledDevice(memory, { read, write: () => 0 }, ready(), new Backlog(memory, 0))
  const receiver = new ScheduledReceiver(memory, socket, ready(), new Backlog(memory, 0), TUNNEL_BYTES)
  const cardBacklog = new CardBacklog({ memory, device, queues, counters, meter, maxBytes: backlogBytes })
  const engine = new Engine({
    memory,
    device: cardBacklog,
    cardBacklog,
    socket,
    encapsulation: encapsulationOf({ encapsulation: 'vxlan', vni: VNI, mac: NODE_A.mac }),
    counters,
    settings: {
      ...DEFAULT_ENGINE_SETTINGS,
      mtuBytes: MTU,
      overlayAddress: null,
      overlayIpv6: null,
      subnet: null,
      ipv6Subnet: null,
    },
    nowMs: () => meter.nowMs,
  })
  engine.replaceTable(
    encodeForwardingTable(
      PEERS.map((peer) => entryFor(peer)),
      1,
    ),
  )
  const fail = (errno) => {
    throw new Error(`errno ${errno}`)
  }
  const turns = new Turns({ engine, meter, device, receiver, cardBacklog, onDeviceFailed: fail, onSocketFailed: fail })

  /** A flow counts in units: bytes of TCP, or datagrams. `lost` has the size of each gap. */
  const addFlow = (protocol, peer, packet) => {
    const port = 1000 + flows.size
    const flow = { protocol, sent: 0, next: 0, arrived: 0, lost: [], marks: 0, sentMs: [], delaysMs: [] }
    const template = packet({ sourcePort: port, destination: PEERS[peer].subnet.replace(/0$/, '9') })
    flow.send = (units) => {
      const copy = template.slice()
      viewOf(copy).setUint32(virtioNet.HEADER_LEN + SERIAL_OFFSET[protocol], flow.sent)
      if (protocol === 'udp') flow.sentMs.push(meter.nowMs)
      flow.sent += units
      tun.push(copy)
    }
    flows.set(port, flow)
    return flow
  }
  const arrive = (packet) => {
    const flow = flows.get(portOf(packet))
    const serial = viewOf(packet).getUint32(SERIAL_OFFSET[flow.protocol])
    const units = flow.protocol === 'udp' ? 1 : packet.length - IP_BYTES - tcp.HEADER_LEN
    if (serial < flow.next) throw new Error(`flow ${portOf(packet)} is reordered`)
    if (serial > flow.next) flow.lost.push(serial - flow.next)
    if (flow.protocol === 'udp') flow.delaysMs.push(meter.nowMs - flow.sentMs[serial])
    if ((packet[1] & 3) === 3) flow.marks += 1
    flow.next = serial + units
    flow.arrived += units
  }

  const step = () => {
    meter.nowMs += STEP_MS
    for (const link of new Set(links)) {
      for (const message of link.step()) completing.push({ ...message, dueMs: meter.nowMs + link.latencyMs })
    }
    for (const message of completing.filter(({ dueMs }) => dueMs <= meter.nowMs)) {
      if (message.onSent) message.onSent()
      else charged[message.socket] -= message.bytes
      for (const packet of message.packets ?? []) arrive(packet)
    }
    completing = completing.filter(({ dueMs }) => dueMs > meter.nowMs)
    for (const task of tasks) task()
    if (tun.length === 0 && meter.nowMs - lastTurnMs < 1) return
    lastTurnMs = meter.nowMs
    do {
      device.queues.setAll(tun.length > 0)
      turns.outbound()
    } while (tun.length > 0 || turns.hasBacklog)
  }

  return {
    counters,
    turns,
    run(milliseconds) {
      for (let left = milliseconds; left > 0; left -= STEP_MS) step()
    },
    /** Runs, and returns the Mbit/s of payload that a flow of TCP has delivered in that time. */
    rateOf(flow, milliseconds) {
      const before = flow.arrived
      this.run(milliseconds)
      return (flow.arrived - before) / 125 / milliseconds
    },
    /** A transfer that keeps `windowBytes` in flight, and ignores losses. */
    upload({ peer = 0, windowBytes = 1_000_000, tos = 0 } = {}) {
      const payload = new Uint8Array(SUPER_PACKET_PAYLOAD)
      const flow = addFlow('tcp', peer, (path) => superFromTun(tcpPacket({ ...path, tos, payload }), MSS))
      tasks.push(() => {
        while (flow.sent - flow.next < windowBytes) flow.send(SUPER_PACKET_PAYLOAD)
      })
      return flow
    },
    /** Sends `perSecond` datagrams; with 0, only those of `flow.send(1)`. */
    datagrams({ peer = 0, perSecond = 0, bytes = 1380 } = {}) {
      const flow = addFlow('udp', peer, (path) => fromTun(udpPacket({ ...path, payload: new Uint8Array(bytes) })))
      const startMs = meter.nowMs
      tasks.push(() => {
        while (flow.sent < ((meter.nowMs - startMs) * perSecond) / 1000) flow.send(1)
      })
      return flow
    },
    /** Traffic outside the tunnel that keeps `windowBytes` in the link's queue. Returns a function that stops it. */
    otherTraffic(link, windowBytes) {
      let isRunning = true
      const push = () => isRunning && link.push({ bytes: 1500, onSent: push })
      for (let bytes = 0; bytes < windowBytes; bytes += 1500) push()
      return () => {
        isRunning = false
      }
    },
  }
}

function portOf(packet) {
  return viewOf(packet).getUint16(IP_BYTES)
}

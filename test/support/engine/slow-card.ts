// The outbound direction of a node's workers in front of simulated links (links.ts), on a clock of their own. A link charges a
// message to its socket until the message has left. Pods are senders with a fixed window, or with a fixed rate.
import { SendQueues } from '../../../dataplane/driver/send-queues.ts'
import { sharedSendsOf } from '../../../dataplane/driver/shared-sends.ts'
import { encapsulationOf } from '../../../dataplane/encap/choose.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { Card } from '../../../dataplane/engine/card/card.ts'
import { ENGINE_MEMORY_BYTES, Engine } from '../../../dataplane/engine/engine.ts'
import { ScheduledReceiver } from '../../../dataplane/engine/inbound/scheduled-receiver.ts'
import { TunReader } from '../../../dataplane/engine/outbound/tun-reader.ts'
import { OutboundWait } from '../../../dataplane/engine/outbound/wait.ts'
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
import { entryFor, NODE_A, VNI } from './engine-pair.ts'
import { STEP_MS } from './links.ts'
import { fromTun, superFromTun, tcpPacket, udpPacket, viewOf } from './packets.ts'

export const MSS = 1398
const TUNNEL_BYTES = 22
const IP_BYTES = 20
/** TCP's sequence number, and the serial that the pods here write into a datagram's payload. */
const SERIAL_OFFSET = { tcp: IP_BYTES + 4, udp: IP_BYTES + 8 }
const MAX_WORKERS = 2
/** Peers are numbered from 0, and the last byte of their underlay address is this much higher. */
const FIRST_HOST = 2
/** A sender takes its bytes in flight for lost after this time without an arrival. */
const TIMEOUT_MS = 3000

const memory = new PacketMemory(MAX_WORKERS * (ENGINE_MEMORY_BYTES + DEFAULT_BACKLOG_BYTES))

/** A worker that reads the packets of its `tun`, and passes each message to `transmit`. `charged` has the bytes of each socket. */
function startWorker({ table, charged, shared, backlogBytes, counters, transmit }) {
  const meter = new TrafficMeter(memory.view)
  const tun = []
  const queues = new SendQueues(charged.length, (socket) => charged[socket], shared)
  const send = (batch) => {
    for (let message = 0; message < batch.count; message++) {
      const peer = batch.peer[message] | 0
      const data = gather(memory, batch.iovecAt(message), batch.iovecCount[message])
      const packets = []
      for (let at = 0; at < data.length; at += batch.frameBytes[message]) {
        packets.push(data.subarray(at + TUNNEL_BYTES, at + batch.frameBytes[message]))
      }
      const socket = portOf(packets[0]) % charged.length
      queues.beginBatch(data.length)
      queues.beforeSend(socket, peer)
      transmit((peer & 0xff) - FIRST_HOST, { socket, bytes: data.length, packets })
      queues.afterSend(socket, peer)
    }
  }
  const read = (at) => {
    const packet = tun.shift() ?? new Uint8Array()
    memory.bytes.set(packet, at)
    return packet.length
  }
  const socket = { maxSegments: 63, senders: 4096, queues, receive: () => 0, send }
  const device = new TunReader(memory, { read, write: () => 0 }, new ReadyQueues(1), counters)
  const wait = new OutboundWait(memory, new Card(new Backlog(memory, backlogBytes, meter), queues, meter), counters)
  const receiver = new ScheduledReceiver(
    memory,
    socket,
    new ReadyQueues(1),
    new Backlog(memory, 0, meter),
    TUNNEL_BYTES,
  )
  const options = {
    memory,
    device,
    backlogs: { outbound: wait.backlog, inbound: receiver.backlog },
    socket,
    encapsulation: encapsulationOf({ encapsulation: 'vxlan', vni: VNI, mac: NODE_A.mac }),
    counters,
    settings: DEFAULT_ENGINE_SETTINGS,
    nowMs: () => meter.nowMs,
  }
  const engine = new Engine(options, wait)
  engine.replaceTable(table)
  const fail = (errno) => {
    throw new Error(`errno ${errno}`)
  }
  const turns = new Turns({ engine, meter, device, receiver, wait, onDeviceFailed: fail, onSocketFailed: fail })
  /** Takes turns until it would sleep, if it has packets or has slept for a millisecond. */
  const wake = (nowMs) => {
    if (tun.length === 0 && nowMs - meter.nowMs < 1) return
    meter.nowMs = nowMs
    do {
      device.queues.setAll(tun.length > 0)
      turns.outbound()
    } while (tun.length > 0 || turns.hasBacklog)
  }
  return { tun, turns, wake }
}

/** `links` has the link of each peer. Flows take the `sockets` in turn, and so the `workers`. */
export function slowCard(links, { sockets = 64, workers = 1, backlogBytes = DEFAULT_BACKLOG_BYTES } = {}) {
  memory.reset()
  const counters = new Counters()
  const charged = Array(sockets).fill(0)
  const hosts = links.map((_, peer) => peer + FIRST_HOST)
  const entries = hosts.map((host) => entryFor({ underlay: `192.0.2.${host}`, subnet: `10.244.${host}.0`, mac: host }))
  const transmit = (peer, message) => {
    charged[message.socket] += message.bytes
    links[peer].push(message)
  }
  const common = { table: encodeForwardingTable(entries, 1), charged, backlogBytes, counters, transmit }
  const running = sharedSendsOf(workers, sockets).map((shared) => startWorker({ ...common, shared }))
  const distinctLinks = new Set(links)
  const flows = new Map()
  const tasks = []
  let completing = []
  let nowMs = 1_000_000

  /** A flow counts in units: bytes of TCP, or datagrams. `lost` has the size of each gap. */
  const addFlow = (protocol, peer, packet) => {
    const port = 1000 + flows.size
    const { tun } = running[flows.size % workers]
    const flow = {
      protocol,
      sent: 0,
      next: 0,
      arrived: 0,
      arrivedMs: nowMs,
      lost: [],
      marks: 0,
      sentMs: [],
      delaysMs: [],
    }
    const template = packet({ sourcePort: port, destination: `10.244.${hosts[peer]}.9` })
    flow.send = (units) => {
      const copy = template.slice()
      viewOf(copy).setUint32(virtioNet.HEADER_LEN + SERIAL_OFFSET[protocol], flow.sent)
      if (protocol === 'udp') flow.sentMs.push(nowMs)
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
    if (flow.protocol === 'udp') flow.delaysMs.push(nowMs - flow.sentMs[serial])
    if ((packet[1] & 3) === 3) flow.marks += 1
    flow.next = serial + units
    flow.arrived += units
    flow.arrivedMs = nowMs
  }

  const step = () => {
    nowMs += STEP_MS
    for (const link of distinctLinks) {
      for (const message of link.step()) completing.push({ ...message, dueMs: nowMs + link.latencyMs })
    }
    for (const message of completing.filter(({ dueMs }) => dueMs <= nowMs)) {
      if (message.onSent) message.onSent()
      else charged[message.socket] -= message.bytes
      for (const packet of message.packets ?? []) arrive(packet)
    }
    completing = completing.filter(({ dueMs }) => dueMs > nowMs)
    for (const task of tasks) task()
    for (const { wake } of running) wake(nowMs)
  }

  return {
    counters,
    turns: running[0].turns,
    run(milliseconds) {
      for (let left = milliseconds; left > 0; left -= STEP_MS) step()
    },
    /** Runs, and returns the Mbit/s of payload that each of these flows of TCP has delivered in that time. */
    ratesOf(uploads, milliseconds) {
      const before = uploads.map(({ arrived }) => arrived)
      this.run(milliseconds)
      return uploads.map(({ arrived }, index) => (arrived - before[index]) / 125 / milliseconds)
    },
    rateOf(upload, milliseconds) {
      return this.ratesOf([upload], milliseconds)[0]
    },
    /** A transfer that keeps `windowBytes` in flight, and ignores losses. With 0, it sends only by `flow.send(segments * MSS)`. */
    upload({ peer = 0, windowBytes = 1_000_000, tos = 0, segments = 46 } = {}) {
      const payload = new Uint8Array(segments * MSS)
      const flow = addFlow('tcp', peer, (path) => superFromTun(tcpPacket({ ...path, tos, payload }), MSS))
      let givenUp = 0
      tasks.push(() => {
        if (nowMs - flow.arrivedMs >= TIMEOUT_MS) {
          givenUp = flow.sent
          flow.arrivedMs = nowMs
        }
        while (flow.sent - Math.max(flow.next, givenUp) < windowBytes) flow.send(payload.length)
      })
      return flow
    },
    /** Sends `perSecond` datagrams, in bursts of `together`; with 0, only those of `flow.send(1)`. */
    datagrams({ peer = 0, perSecond = 0, bytes = 1380, together = 1 } = {}) {
      const flow = addFlow('udp', peer, (path) => fromTun(udpPacket({ ...path, payload: new Uint8Array(bytes) })))
      const startMs = nowMs
      tasks.push(() => {
        const due = together * Math.ceil(((nowMs - startMs) * perSecond) / 1000 / together)
        while (flow.sent < due) flow.send(1)
      })
      return flow
    },
    /** Starts `perSecond` flows of `count` datagrams each, and returns them. */
    shortFlows({ perSecond, count = 1, bytes = 1380, peer = 0 }) {
      const started = []
      const payload = new Uint8Array(bytes)
      const startMs = nowMs
      tasks.push(() => {
        while (started.length < ((nowMs - startMs) * perSecond) / 1000) {
          started.push(addFlow('udp', peer, (path) => fromTun(udpPacket({ ...path, payload }))))
          for (let sent = 0; sent < count; sent++) started.at(-1).send(1)
        }
      })
      return started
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

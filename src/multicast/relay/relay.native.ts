// The multicast relay of one subnet: its socket, its TAPs, and the loop that forwards, queries and announces. The loop runs on
// the main thread, because a worker would cost a fifth more memory.
import { addAbortListener } from 'node:events'
import { readSync } from 'node:fs'
import { release } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { PollSet } from '../../../dataplane/io/linux/poll-set.ts'
import { openTun, Tun, type TunFailure } from '../../../dataplane/io/linux/tun.ts'
import {
  enlargeSendBuffer,
  limitReceiveBuffer,
  openUdpSocket,
  type UdpFailure,
} from '../../../dataplane/io/linux/udp-open.ts'
import { UdpSocket } from '../../../dataplane/io/linux/udp-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import type { Ipv4Prefix } from '../../../dataplane/wire/prefix.ts'
import { checkedCall } from '../../host/network-namespace.native.ts'
import { sourceRangeOf } from './filter.ts'
import { type BridgePort, FORWARDER_MEMORY_BYTES, Forwarder, MAX_BRIDGES } from './forwarder.ts'
import { ANNOUNCE_INTERVAL_MS, GroupTable, QUERY_INTERVAL_MS, QUERY_RESPONSE_MS } from './group-table.ts'
import { generalQuery, reportedGroups } from './igmp.ts'
import { type Announcement, emitAnnouncement, RELAY_PORT } from './relay-message.ts'

/** Less than the usual queue of an interface holds, so that a flood leaves room there for unicast. The kernel doubles it. */
const SEND_BUFFER_BYTES = 512 << 10
const RECEIVE_BUFFER_BYTES = 8 << 20
/** While packets keep coming, the loop blocks in poll(2), and lets Node's event loop run this often. */
const SLICE_MS = 20
/** Replaces both intervals while no pod of this node listens. A pod reports a new group without a query. */
const IDLE_INTERVAL_MS = 5000
const EFD_CLOEXEC_NONBLOCK = 0x80800
const WAKE_UP = 1 + MAX_BRIDGES
const PROBE_WAITS_MS = [50, 200, 750, 2000]

export interface RelayEvents {
  /** A relay that is no peer has announced itself. */
  onUnknownRelay(): void
  onTableFull(): void
}

interface PodBridge {
  readonly pods: Ipv4Prefix
  /** The address of the bridge, from which the queries come. */
  readonly address: number
}

interface OpenPort extends BridgePort {
  readonly device: Tun
  readonly fd: number
  readonly query: Uint8Array
}

export class MulticastRelay {
  readonly groups = new GroupTable()
  readonly #memory = new PacketMemory(FORWARDER_MEMORY_BYTES, libc.addressOf)
  readonly #fd: number
  /** Ends the wait of the loop. */
  readonly #wakeUpFd = checkedCall('eventfd', libc.eventfd(0, EFD_CLOEXEC_NONBLOCK))
  readonly #wakeUpCount = Buffer.alloc(8)
  readonly #events: RelayEvents
  readonly #forwarder: Forwarder
  /** The socket, the TAPs in the order of the forwarder, and the eventfd. */
  readonly #readable: PollSet
  /** By the name of the TAP. */
  readonly #ports = new Map<string, OpenPort>()
  readonly #unusedDevices = Array.from({ length: MAX_BRIDGES }, () => new Tun(this.#memory, -1))
  #nextQueryMs = 0
  #nextAnnouncementMs = 0
  /** True if the groups or the peers have changed since the last announcement. */
  #hasNews = false

  /** Opens the socket on the first address of the node's subnet. */
  static open(subnet: Ipv4Prefix, events: RelayEvents): MulticastRelay | UdpFailure {
    const opened = openUdpSocket(subnet.address, RELAY_PORT, release())
    if ('step' in opened) return opened
    enlargeSendBuffer(opened.fd, SEND_BUFFER_BYTES)
    return new MulticastRelay(limitReceiveBuffer(opened, RECEIVE_BUFFER_BYTES), events)
  }

  private constructor({ fd, maxSegments }: { fd: number; maxSegments: number }, events: RelayEvents) {
    this.#fd = fd
    this.#events = events
    this.#readable = new PollSet(this.#memory, [fd, ...Array(MAX_BRIDGES).fill(-1), this.#wakeUpFd])
    this.#forwarder = new Forwarder(this.#memory, new UdpSocket(this.#memory, { fd, maxSegments }), this.groups, {
      onIgmp: (message) => this.#takeReport(message),
      onAnnouncement: (relay, announcement) => this.#takeAnnouncement(relay, announcement),
    })
  }

  get counters(): Readonly<Forwarder['counters']> {
    return this.#forwarder.counters
  }

  setNode(peers: readonly Ipv4Prefix[], hostAddresses: readonly number[], mtuBytes: number): void {
    const forwarder = this.#forwarder
    if (peers.some(({ address }) => !forwarder.peers.has(address | 0))) this.#hasNews = true
    forwarder.peers = new Map(peers.map((subnet) => [subnet.address | 0, sourceRangeOf(subnet)]))
    forwarder.hostAddresses = new Set(hostAddresses.map((address) => address | 0))
    forwarder.mtuBytes = mtuBytes
    for (const relay of this.groups.relays.keys()) if (!forwarder.peers.has(relay)) this.groups.forget(relay)
    this.#wake()
  }

  /** Creates a TAP that ends with this process; at most {@link MAX_BRIDGES}. The caller makes it a port of the bridge. */
  openPort(name: string, { pods, address }: PodBridge): TunFailure | null {
    const opened = openTun(name, { header: false, ethernet: true })
    if ('step' in opened) return opened
    const device = this.#unusedDevices.pop()!
    device.replaceDescriptor(opened.fd)
    const query = generalQuery(address, QUERY_RESPONSE_MS, QUERY_INTERVAL_MS)
    this.#ports.set(name, { fd: opened.fd, device, sources: sourceRangeOf(pods), query })
    this.#publishPorts()
    return null
  }

  closePort(name: string): void {
    const { fd, device } = this.#ports.get(name)!
    this.#ports.delete(name)
    this.#unusedDevices.push(device)
    this.#publishPorts()
    libc.close(fd)
  }

  /** For a port that has just joined its bridge, whose pods may listen already. */
  querySoon(): void {
    this.#nextQueryMs = 0
    this.#wake()
  }

  /** Asks the relays that count as working for a response now. Resolves with those that give none. */
  async probe(): Promise<ReadonlySet<number>> {
    const startMs = performance.now()
    const pending = (): number[] => this.groups.unresponsiveSince(startMs)
    for (const waitMs of PROBE_WAITS_MS) {
      if (pending().length === 0) break
      this.#announce(pending(), { wantsResponse: true })
      await pause(waitMs)
    }
    return new Set(pending())
  }

  /** Relays until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    addAbortListener(signal, () => this.#wake())
    while (!signal.aborted) {
      this.#doWhatIsDue(performance.now())
      const leftMs = Math.ceil(Math.min(this.#nextQueryMs, this.#nextAnnouncementMs) - performance.now())
      const ready = await new Promise<number>((resolve) => this.#readable.waitAside(Math.max(0, leftMs), resolve))
      if (ready <= 0) continue
      const sliceEndMs = performance.now() + SLICE_MS
      do this.#forward()
      while (performance.now() < sliceEndMs && this.#readable.wait(SLICE_MS) > 0)
    }
  }

  /** Tells the peers to stop sending, and removes the TAPs. */
  close(): void {
    this.#announce([...this.groups.relays.keys()], { isStopping: true })
    for (const name of [...this.#ports.keys()]) this.closePort(name)
    for (const relay of this.groups.relays.keys()) this.groups.forget(relay) // ends a probe
    libc.close(this.#fd)
    libc.close(this.#wakeUpFd)
  }

  #wake(): void {
    libc.eventfdWrite(this.#wakeUpFd, 1)
  }

  #forward(): void {
    const forwarder = this.#forwarder
    if (this.#readable.ready(WAKE_UP) !== 0) readSync(this.#wakeUpFd, this.#wakeUpCount)
    if (this.#readable.ready(0) !== 0) forwarder.readSocket()
    for (let index = 0; index < forwarder.ports.length; index++) {
      if (this.#readable.ready(1 + index) === 0) continue
      // The descriptor of a deleted device would be ready for ever.
      if (!forwarder.readPort(forwarder.ports[index]!)) this.#readable.setDescriptor(1 + index, -1)
    }
  }

  #publishPorts(): void {
    const ports = [...this.#ports.values()]
    this.#forwarder.ports = ports
    for (let index = 0; index < MAX_BRIDGES; index++) this.#readable.setDescriptor(1 + index, ports[index]?.fd ?? -1)
    this.#wake()
  }

  #doWhatIsDue(nowMs: number): void {
    const unlessIdle = (intervalMs: number) => (this.groups.local.size === 0 ? IDLE_INTERVAL_MS : intervalMs)
    this.#nextQueryMs = Math.min(this.#nextQueryMs, nowMs + unlessIdle(QUERY_INTERVAL_MS))
    if (nowMs >= this.#nextQueryMs) {
      this.#nextQueryMs = nowMs + unlessIdle(QUERY_INTERVAL_MS)
      if (this.groups.expire(nowMs)) this.#hasNews = true
      for (const port of this.#ports.values()) this.#forwarder.query(port.query, port)
    }
    if (!this.#hasNews && nowMs < this.#nextAnnouncementMs) return
    // News is repeated early, because a datagram may be lost.
    this.#nextAnnouncementMs = nowMs + (this.#hasNews ? QUERY_RESPONSE_MS : unlessIdle(ANNOUNCE_INTERVAL_MS))
    this.#hasNews = false
    const silent = [...this.#forwarder.peers.keys()].filter((relay) => !this.groups.relays.has(relay))
    this.#announce([...this.groups.relays.keys()])
    this.#announce(silent, { wantsResponse: true, isDeaf: true })
  }

  #announce(relays: readonly number[], flags: Omit<Announcement, 'groups'> = {}): void {
    const groups = [...this.groups.local.keys()]
    this.#forwarder.announce(emitAnnouncement({ groups, ...flags }), relays)
  }

  #takeReport(message: Uint8Array): void {
    for (const group of reportedGroups(message)) {
      const result = this.groups.join(group, performance.now())
      if (result === 'new') this.#hasNews = true
      if (result === 'table-full') this.#events.onTableFull()
    }
  }

  #takeAnnouncement(relay: number, announcement: Announcement): void {
    if (!this.#forwarder.peers.has(relay)) {
      this.#events.onUnknownRelay()
      return
    }
    const isNew = !this.groups.relays.has(relay)
    this.groups.hear(relay, announcement, performance.now())
    if (!announcement.isStopping && (isNew || announcement.wantsResponse)) this.#announce([relay], { isResponse: true })
  }
}

// The daemon of a simulated host: the real engine on a TUN in memory, with a table that the real lease code derives.
// The kernel's VTEP writes and checks the same headers as an engine without a source check, so such an engine stands for it.
import {
  Counters,
  containsAddress,
  DEFAULT_ENGINE_SETTINGS,
  type DropReason,
  Engine,
  encodeForwardingTable,
  type ForwardingEntry,
  formatIpv4,
  formatMac,
  gather,
  MemoryDevice,
  type PacketMemory,
  parseMac,
  type ReceiveSlots,
  type RecordedStep,
  type SendBatch,
  type SourceCheckMode,
  stepBytes,
  UdpEncapsulation,
  type UnderlaySocket,
  VIRTIO_NET_BYTES,
  VxlanEncapsulation,
} from '../../../dataplane/index.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { diffLeases } from '../../model/lease/diff.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { type PeerSelection, selectPeers } from '../../model/lease/peer-selection.ts'
import { forwardingEntries } from '../../model/lease/peer-vtep.ts'
import { TableHistory } from '../../model/lease/table-history.ts'
import { type PacketTrace, packetTraceOf, type TracedNode } from '../../tools/trace/packet-trace.ts'
import type { TrafficTotals } from '../../tools/web/cluster.ts'
import type { NetworkHost } from '../../tools/web/path/network.ts'
import { type HostState, POD_NETWORK, trueLease } from './cluster-state.ts'
import type { EventClock } from './event-clock.ts'
import { networkHostOf } from './simulated-network.ts'

/** A UDP datagram of the tunnel; `address` and `port` are those of the peer. */
export interface TunnelDatagram {
  readonly bytes: Uint8Array
  readonly address: number
  readonly port: number
}

/** Is also the socket of its engine: MemorySocket delivers at once and ignores ports, which leaves no room for faults. */
export class SimulatedHost implements UnderlaySocket {
  readonly maxSegments = 1
  readonly state: HostState
  readonly history = new TableHistory()
  selection: PeerSelection = { peers: [], leftOut: [], conflicts: [] }
  generation = 0
  node: TracedNode
  /** False lets packets of its pods leave the pod network with their own source address. */
  masquerades = true
  /** Removes rows from the kernel's tables, as an administrator would. Set it before `tables` is first read. */
  editByHand = (tables: NetworkHost) => tables
  readonly #memory: PacketMemory
  readonly #clock: EventClock
  readonly #device: MemoryDevice
  readonly #totals = { sentPackets: 0, sentBytes: 0, receivedPackets: 0, receivedBytes: 0 }
  readonly #drops: Partial<Record<DropReason | 'kernel', number>> = {}
  readonly #tables = memoizeLast((node: TracedNode, _: PeerSelection) =>
    this.editByHand(networkHostOf(this.state, node, { tunnelled: this.entries, direct: this.#direct })),
  )
  /** Starts with the first packet. */
  #engine: Engine | null = null
  #arriving: TunnelDatagram | null = null
  #sent: TunnelDatagram | null = null
  #written: Uint8Array | null = null

  /** Takes `memory` over from its previous owner. */
  constructor(state: HostState, memory: PacketMemory, clock: EventClock) {
    this.state = state
    this.node = nodeOf(state)
    this.#memory = memory
    this.#clock = clock
    this.#device = new MemoryDevice(memory, (iovecs, count) => {
      this.#written = gather(memory, iovecs, count).subarray(VIRTIO_NET_BYTES)
      return 0
    })
  }

  /** Of its tunnel. An engine has all peers, whose direct routes are more specific than the route into its device. */
  get entries(): ForwardingEntry[] {
    const { dataplane } = this.state
    if (dataplane === 'userspace') return this.#allEntries
    const entries = dataplane === 'kernel' ? this.#allEntries.filter((entry) => !this.#isDirect(entry)) : []
    // The kernel's tables hold one row for each MAC and each gateway.
    const collide = (a: ForwardingEntry, b: ForwardingEntry) =>
      a.prefix.address === b.prefix.address ||
      (a.vtep.mac === b.vtep.mac && a.vtep.underlayAddress !== b.vtep.underlayAddress)
    return entries.filter((entry, index) => !entries.slice(0, index).some((earlier) => collide(earlier, entry)))
  }

  /** With host-gw: the peers whose routes the kernel refuses, because their addresses are not on its link. */
  get unreachable(): ForwardingEntry[] {
    return this.state.dataplane === 'routes' ? this.#allEntries.filter((entry) => !this.#isDirect(entry)) : []
  }

  /** The same object until a setting or a lease changes. */
  get tables(): NetworkHost {
    return this.#tables(this.node, this.selection)
  }

  /** `null` without a tunnel device, which would count. */
  get traffic(): TrafficTotals | null {
    return this.state.dataplane === 'routes' ? null : { ...this.#totals, drops: { ...this.#drops } }
  }

  /** Applies `state.settings`. Table and totals stay. */
  restart(): void {
    this.node = nodeOf(this.state)
    this.#engine = null
  }

  setLeases(leases: readonly Lease[]): void {
    const before = this.selection.peers
    const config = { network: POD_NETWORK, ipv6Network: null, hasNetworkRoute: this.state.dataplane === 'userspace' }
    this.selection = selectPeers(leases, trueLease(this.state, 0), config)
    const { peers, leftOut } = this.selection
    const diff = diffLeases(before, peers)
    if (diff.added.length + diff.updated.length + diff.removed.length === 0) return
    const generation = ++this.generation
    const cause = generation === 1 ? 'first leases' : 'lease change'
    this.history.add({ generation, wallMs: this.#clock.nowMs, cause, before, diff, leftOut })
    this.#engine?.replaceTable(encodeForwardingTable(this.entries, generation))
  }

  /** Hands an IP packet to the TUN. `datagram` is `null` after a drop. */
  encapsulate(packet: Uint8Array): { trace: PacketTrace; datagram: TunnelDatagram | null } {
    const read = new Uint8Array(VIRTIO_NET_BYTES + packet.length)
    read.set(packet, VIRTIO_NET_BYTES)
    this.#device.queue(read)
    const trace = this.#run('outbound')
    if (this.#sent !== null) {
      this.#totals.sentPackets += 1
      this.#totals.sentBytes += packet.length
    }
    return { trace, datagram: this.#sent }
  }

  /** Hands a datagram to the socket. `packet` is `null` after a drop. */
  decapsulate(datagram: TunnelDatagram): { trace: PacketTrace; packet: Uint8Array | null } {
    this.#arriving = datagram
    const trace = this.#run('inbound')
    if (this.#written !== null) {
      this.#totals.receivedPackets += 1
      this.#totals.receivedBytes += this.#written.length
    }
    return { trace, packet: this.#written }
  }

  receive(slots: ReceiveSlots): number {
    if (this.#arriving === null) return 0
    const { bytes, address, port } = this.#arriving
    this.#arriving = null
    this.#memory.bytes.set(bytes, slots.at(slots.first))
    slots.length[slots.first] = bytes.length
    slots.peer[slots.first] = address
    slots.port[slots.first] = port
    return 1
  }

  send(batch: SendBatch): void {
    const bytes = gather(this.#memory, batch.iovecAt(0), batch.iovecCount[0]!)
    this.#sent = { bytes, address: batch.peer[0]! >>> 0, port: batch.port[0]! }
  }

  sourcePortOf(): number {
    return this.node.port
  }

  get #allEntries(): ForwardingEntry[] {
    const { underlayAddress } = this.state
    const { encapsulation } = this.state.backend
    const own = { ...this.node, encapsulation, underlayAddress, networks: [{ family: 'ipv4' }] } as const
    return forwardingEntries(this.selection.peers, own)
  }

  get #direct(): ForwardingEntry[] {
    return this.#allEntries.filter((entry) => this.#isDirect(entry))
  }

  #isDirect({ vtep }: ForwardingEntry): boolean {
    return this.state.routesDirectly && containsAddress(this.state.link.prefix, vtep.underlayAddress)
  }

  #run(direction: 'outbound' | 'inbound'): PacketTrace {
    const steps: RecordedStep[] = []
    this.#sent = null
    this.#written = null
    this.#engine ??= this.#startEngine()
    this.#engine.setSink({
      step: (step) =>
        void steps.push({ timeNs: this.#clock.stamp(), worker: 0, step, bytes: stepBytes(this.#memory, step) }),
    })
    this.#engine[direction]()
    const trace = packetTraceOf(this.node, steps)
    const reason = trace.reason !== null && this.state.dataplane === 'kernel' ? 'kernel' : trace.reason
    if (reason !== null) this.#drops[reason] = (this.#drops[reason] ?? 0) + 1
    return trace
  }

  #startEngine(): Engine {
    const { backend, subnet } = this.state
    const { mtuBytes, vni, mac } = this.state.settings
    const sourceCheck = sourceCheckOf(this.state)
    this.#memory.reset()
    const engine = new Engine({
      memory: this.#memory,
      device: this.#device,
      socket: this,
      encapsulation:
        backend.nextHop === 'vtep-mac' ? new VxlanEncapsulation({ vni, mac: parseMac(mac)! }) : new UdpEncapsulation(),
      counters: new Counters(),
      settings: { ...DEFAULT_ENGINE_SETTINGS, overlayAddress: subnet.address, subnet, mtuBytes, sourceCheck },
      nowMs: () => this.#clock.nowMs,
    })
    engine.replaceTable(encodeForwardingTable(this.entries, this.generation))
    return engine
  }
}

export function sourceCheckOf({ dataplane, settings }: HostState): SourceCheckMode {
  return dataplane === 'userspace' ? settings.sourceCheck : 'off'
}

/** Means nothing with host-gw, where no engine starts. */
function nodeOf({ name, backend, underlayAddress, devicePattern, hidesVni, settings }: HostState): TracedNode {
  const { vni, mac, port } = settings
  const device = hidesVni ? devicePattern : devicePattern.replace('N', `${vni}`)
  const vtep = backend.nextHop === 'vtep-mac' ? { vni, mac } : { vni: 0, mac: formatMac(0) }
  const underlay = { underlayAddress: formatIpv4(underlayAddress), underlayInterface: 'eth0', port }
  return { name, encapsulation: backend.engine ?? 'udp', device, ...vtep, ...underlay, ipv6Tunnel: null }
}

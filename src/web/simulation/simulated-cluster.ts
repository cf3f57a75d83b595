// A running cluster: applies changes, and carries packets from pod to pod through engines and underlay. It only runs forwards.
import { containsAddress, formatIpv4, type PacketMemory, parseIpv4 } from '../../../dataplane/index.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import type { RouteRow } from '../../tools/why/way/tables.ts'
import { kernelRoute } from '../way/lookup.ts'
import type { Network } from '../way/network.ts'
import {
  type ClusterState,
  destinationAddress,
  editedLease,
  findMember,
  type HostState,
  hostNamed,
  type MemberState,
  POD_NETWORK,
  trueLease,
} from './cluster-state.ts'
import { EventClock } from './event-clock.ts'
import { Exchanges } from './exchanges.ts'
import { PacketReceiver, type PodMessage, packetsOf } from './pod-packets.ts'
import { type Draw, drawsOf } from './random.ts'
import type { Action, Send } from './scenario.ts'
import { SimulatedHost } from './simulated-host.ts'
import { SIMULATED_ROUTER } from './simulated-network.ts'
import { answersDirectly, arrivingCopies, type Discard, packetObstacle, underlayObstacle } from './underlay.ts'

/** What happened to one packet or fragment. */
export interface Transit {
  /** `request`: from the client to the server. */
  readonly leg: 'request' | 'reply'
  readonly message: PodMessage
  /** As it is behind the route of its host, which has lowered the TTL of a pod. */
  readonly packet: Uint8Array
  readonly from: HostState
  /** The route of that host towards another one. */
  route?: RouteRow
  /** The host to which the underlay carries it. */
  to?: HostState
  /** The name of the pod or host that sent it. */
  readonly sender: string
  /**
   * The trace of the sender, then one for each copy that arrived; empty if the packet did not enter the tunnel. Includes
   * those of engines that stand for a kernel.
   */
  readonly traces: PacketTrace[]
  underlayDiscard?: Discard
  /** Set if a kernel or a pod discarded the packet. */
  stackDiscard?: Discard
  /** The name of the pod or host that accepted it. */
  receiver?: string
}

export function isStopped({ traces, underlayDiscard, stackDiscard }: Transit): boolean {
  return (underlayDiscard ?? stackDiscard) !== undefined || traces.some(({ reason }) => reason !== null)
}

export interface SendReport {
  /** In the order of sending; empty for a destination outside the pod network. */
  readonly transits: readonly Transit[]
  /** Exchanges that came to their end. */
  readonly completed: number
}

interface Session {
  readonly send: Send
  readonly client: MemberState
  readonly exchanges: Exchanges
  readonly receiver: PacketReceiver
  readonly transits: Transit[]
}

const TTL = 64
/** The default of ip_local_port_range, from which the kernel's VTEP takes the source port of a flow. */
const KERNEL_PORTS = { first: 32_768, count: 28_232 }

export class SimulatedCluster {
  readonly clock = new EventClock()
  readonly state: ClusterState
  readonly hosts: readonly SimulatedHost[]
  readonly #draw: Draw
  #revision = 0
  #exchanges = 0
  #identification = 0

  /** Owns `state` and one memory for each host from now on. */
  constructor(state: ClusterState, memories: readonly PacketMemory[], draw: Draw) {
    this.state = state
    this.#draw = draw
    this.hosts = state.map((host, index) => new SimulatedHost(host, memories[index]!, this.clock))
    this.#publishLeases()
  }

  get network(): Network {
    const { encapsulation, router } = this.state[0]!
    return {
      backend: encapsulation === 'none' ? 'host-gw' : encapsulation,
      isWhole: true,
      hosts: this.hosts.map(({ tables }) => tables),
      router: router === null ? null : SIMULATED_ROUTER,
    }
  }

  /** Returns a cluster with equal settings and tables, for traffic that must leave this one unchanged. */
  copy(memories: readonly PacketMemory[]): SimulatedCluster {
    const copy = new SimulatedCluster(structuredClone(this.state), memories, drawsOf(0))
    for (const [index, host] of copy.hosts.entries()) host.generation = this.hosts[index]!.generation
    return copy
  }

  /** @throws FlanneletteError `usage` */
  host(name: string): SimulatedHost {
    return this.hosts[this.state.indexOf(hostNamed(this.state, name))]!
  }

  change(action: Exclude<Action, Send>): void {
    this.clock.advanceToNextSecond()
    if (action.kind === 'link') {
      const { kind, from, to, ...settings } = action
      for (const { links } of this.state.filter(({ name }) => from === '*' || from === name)) {
        for (const [peer, link] of links) if (to === '*' || to === peer) links.set(peer, { ...link, ...settings })
      }
    } else if (action.kind === 'pod-source') {
      findMember(this.state, action.pod).member.source = parseIpv4(action.address)!
    } else if (action.kind === 'configure') {
      const { kind, host: name, ...settings } = action
      const host = this.host(name)
      host.state.settings = { ...host.state.settings, ...settings }
      host.restart()
    } else {
      this.#changeLease(hostNamed(this.state, action.host), action)
    }
  }

  /** Returns when no packet is in flight. */
  send(send: Send): SendReport {
    this.clock.advanceToNextSecond()
    const { count = 1 } = send
    const { host, member: client } = findMember(this.state, send.from)
    const destination = destinationAddress(this.state, send.to)
    if (!containsAddress(POD_NETWORK, destination)) {
      const peer = this.#hostAt(destination)?.state
      const answers = Array.from({ length: count }, () => peer && answersDirectly(host, peer, send, this.#draw))
      return { transits: [], completed: answers.filter(Boolean).length }
    }
    const exchanges = new Exchanges(send)
    const session: Session = { send, client, exchanges, receiver: new PacketReceiver(), transits: [] }
    for (let index = 0; index < count; index++) {
      const message = exchanges.open(client.source, destination, ++this.#exchanges)
      this.#emit(session, client, { leg: 'request', message, from: host })
    }
    this.clock.runUntilIdle()
    return { transits: session.transits, completed: exchanges.completed }
  }

  #changeLease(host: HostState, action: Extract<Action, { kind: `${string}-lease` }>): void {
    const store = (lease: Lease | null) => {
      host.lease = lease
      this.#publishLeases()
    }
    if (action.kind === 'edit-lease') store(editedLease(host, action, ++this.#revision))
    else if (action.kind === 'renew-lease') store(trueLease(host, ++this.#revision))
    else if (host.lease !== null) {
      // Peers tell an expiry from a deletion by the time of the lease.
      store({ ...host.lease, expiresAtMs: this.clock.nowMs })
      store(null)
    }
  }

  #publishLeases(): void {
    const leases = this.state.flatMap(({ lease }) => lease ?? [])
    for (const host of this.hosts) host.setLeases(leases)
  }

  #hostAt(underlayAddress: number): SimulatedHost | undefined {
    return this.hosts.find(({ state }) => state.underlayAddress === underlayAddress)
  }

  #emit(session: Session, sender: MemberState, origin: Pick<Transit, 'leg' | 'message' | 'from'>): void {
    const { leg, message, from } = origin
    // Linux fragments echoed payloads, whatever the request says.
    const mayFragment = leg === 'request' ? session.send.mayFragment : message.protocol !== 'tcp'
    const packets = packetsOf(message, {
      identification: ++this.#identification & 0xffff,
      ttl: sender === from.members[0] ? TTL : TTL - 1,
      fragmentBytes: mayFragment ? from.settings.mtuBytes : null,
    })
    for (const packet of packets) {
      const transit: Transit = { ...origin, packet, sender: sender.name, traces: [] }
      session.transits.push(transit)
      if (containsAddress(from.subnet, message.destination)) this.#deliver(session, transit, from, packet)
      else if (containsAddress(POD_NETWORK, message.destination)) this.#route(session, transit)
      else {
        const address = formatIpv4(message.destination)
        transit.stackDiscard = { where: from.name, step: 'route', explain: (words) => words.outside(address) }
      }
    }
  }

  /** Sends a packet for the pod network as the routes of its host say. */
  #route(session: Session, transit: Transit): void {
    const { from, packet, sender } = transit
    const { tables, node } = this.host(from.name)
    const { mtuBytes } = from.settings
    const destination = formatIpv4(transit.message.destination)
    const route = kernelRoute(tables, destination)
    const isTunnelled = route?.device === node.device
    if (route !== undefined) transit.route = route
    // An engine refuses a long packet itself, which shows its step for that.
    if (packet.length > mtuBytes && !(isTunnelled && from.dataplane === 'userspace')) {
      const explain: Discard['explain'] = (words) => words.senderMtu(packet.length, mtuBytes, sender)
      transit.stackDiscard = { where: sender, step: 'size', explain }
    } else if (isTunnelled) this.#tunnel(session, transit)
    else if (route?.via != null && route.subnet !== '0.0.0.0/0') this.#direct(session, transit, parseIpv4(route.via)!)
    else {
      const where = route === undefined ? from.name : SIMULATED_ROUTER.name
      const onLinkOf = from.dataplane === 'routes' ? from.name : ''
      transit.stackDiscard = { where, step: 'route', explain: (words) => words.noRoute(where, destination, onLinkOf) }
    }
  }

  #direct(session: Session, transit: Transit, gateway: number): void {
    const { from, packet } = transit
    const peer = this.#hostAt(gateway)?.state
    const obstacle = packetObstacle(from, peer, gateway, packet.length)
    if (obstacle !== null) transit.underlayDiscard = obstacle
    else this.#carry(transit, peer!, packet, (bytes) => this.#deliver(session, transit, peer!, bytes))
  }

  #tunnel(session: Session, transit: Transit): void {
    const { from, packet, message } = transit
    const { trace, datagram } = this.host(from.name).encapsulate(packet)
    transit.traces.push(trace)
    if (datagram === null) return
    const peer = this.#hostAt(datagram.address)
    const obstacle = underlayObstacle(from, peer?.state, datagram)
    if (peer !== undefined) transit.to = peer.state
    if (obstacle !== null) transit.underlayDiscard = obstacle
    if (obstacle !== null || peer === undefined) return
    const flow = message.source + 3 * message.destination + (message.protocol === 'icmp' ? 0 : message.sourcePort)
    const port = from.dataplane === 'kernel' ? KERNEL_PORTS.first + (flow % KERNEL_PORTS.count) : from.settings.port
    this.#carry(transit, peer.state, datagram.bytes, (bytes) => {
      const arrival = peer.decapsulate({ bytes, address: from.underlayAddress, port })
      transit.traces.push(arrival.trace)
      if (arrival.packet !== null) this.#deliver(session, transit, peer.state, arrival.packet)
    })
  }

  /** Calls `arrive` with each copy that the link delivers. */
  #carry(transit: Transit, to: HostState, sent: Uint8Array, arrive: (bytes: Uint8Array) => void): void {
    const { from } = transit
    const copies = arrivingCopies(from.links.get(to.name)!, sent, this.#draw)
    transit.to = to
    if (copies.length === 0) {
      transit.underlayDiscard = { where: 'link', step: 'underlay', explain: (words) => words.lost(from.name, to.name) }
    }
    for (const { bytes, delayUs } of copies) this.clock.after(delayUs, () => arrive(bytes))
  }

  #deliver(session: Session, transit: Transit, host: HostState, packet: Uint8Array): void {
    const message = session.receiver.take(packet)
    if (message === 'incomplete') return
    const { destination } = transit.message
    const member = host.members.find(({ address }) => address === destination)
    const isRequest = transit.leg === 'request'
    if (member === undefined) {
      const address = formatIpv4(destination)
      transit.stackDiscard = {
        where: host.name,
        step: 'neighbour',
        explain: (words) => words.noPod(host.name, address),
      }
    } else if (message === 'damaged') {
      transit.stackDiscard = { where: member.name, step: 'checksum', explain: (words) => words.damaged(member.name) }
    } else if (!isRequest && member !== session.client) {
      transit.stackDiscard = { where: member.name, step: 'socket', explain: (words) => words.unasked(member.name) }
    } else {
      transit.receiver = member.name
      for (const answer of isRequest ? session.exchanges.atServer(message) : session.exchanges.atClient(message)) {
        this.#emit(session, member, { leg: isRequest ? 'reply' : 'request', message: answer, from: host })
      }
    }
  }
}

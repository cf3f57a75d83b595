// Runs the hot path until V8 has compiled it, before a worker reads its first packet. Two packet loops exchange generated
// packets: over UDP sockets on the node's own address, with socket pairs in place of the TUN. No packet leaves the host.
// They use the worker's classes and memory, because V8 discards compiled code that meets other ones.
//
// `--warm-up` is not the default, because it delays forwarding. After a restart, a second of slow forwarding is better than a
// second of none. For the same reason a worker that replaces a failed one never warms up.
import { release } from 'node:os'
import { setFlagsFromString } from 'node:v8'
import { Counters } from '../engine/accounting/counters.ts'
import { activityMemory } from '../engine/accounting/peer-activity.ts'
import { ENGINE_MEMORY_BYTES } from '../engine/engine.ts'
import { dropLogMemory } from '../engine/flight-recorder/drop-log.ts'
import { encodeForwardingTable } from '../forwarding/forwarding-table.ts'
import * as libc from '../io/linux/libc.ts'
import { localPort, openSenders, openUdpSockets } from '../io/linux/udp-open.ts'
import { sampleBursts } from '../io/memory/sample-bursts.ts'
import { BLOCK_BYTES } from '../memory/block-pool.ts'
import type { PacketMemory } from '../memory/packet-memory.ts'
import { BACKLOGS, type DataplaneSettings } from '../settings.ts'
import type { WorkerSetup } from './messages.ts'
import { PacketLoop } from './packet-loop.ts'

/** Small, because the warm-up touches all of its memory. */
const BACKLOG_BYTES = 12 * BLOCK_BYTES
/** Packet memory that {@link warmUp} needs, bytes. */
export const WARM_UP_MEMORY_BYTES = 2 * (ENGINE_MEMORY_BYTES + BACKLOGS * BACKLOG_BYTES)
/** Less than the time that a worker has to stop, milliseconds. */
const WARM_UP_MS = 1000
/** Holds the largest burst. */
const QUEUE_BYTES = 2 * 1024 * 1024
/** Locally administered. */
const FIRST_MAC = 0x02_00_00_00_00_00

const ignore = () => undefined
const NO_CHANNEL = { nextCommand: ignore, report: ignore, onReceivable: ignore, onRoom: ignore }

/** One end of the tunnel. */
interface Endpoint {
  readonly settings: DataplaneSettings
  readonly tunFd: number
  /** The other end of `tunFd`. */
  readonly podFd: number
  readonly socketFd: number
  readonly senderFds: readonly number[]
}

/**
 * Takes a second, and leaves `memory` empty. Returns the packets that crossed both loops: 0 if the kernel refuses a socket,
 * or a firewall drops them.
 */
export function warmUp(settings: DataplaneSettings, memory: PacketMemory): number {
  // Makes V8 optimize a function after a quarter of the usual work. Its flags differ between versions.
  if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=16000')
  const opened: number[] = []
  try {
    const near = openEndpoint(settings, 1, opened)
    const far = openEndpoint(settings, 2, opened)
    return near === null || far === null ? 0 : exchange(near, far, memory)
  } finally {
    for (const fd of opened) libc.close(fd)
    memory.reset()
  }
}

function exchange(near: Endpoint, far: Endpoint, memory: PacketMemory): number {
  const endMs = performance.now() + WARM_UP_MS
  const counters = new Counters()
  const setups = structuredClone([setupOf(near, far, counters), setupOf(far, near, counters)]) // as a thread gets them
  const bursts = subnetsOf(near).flatMap(({ address }, family) =>
    sampleBursts(address, subnetsOf(far)[family]!.address, near.settings.mtuBytes),
  )
  const hasTime = () => performance.now() < endMs
  // New loops again and again, so that the compiled code includes what only a first packet needs.
  for (let rounds = 1; hasTime(); rounds *= 2) {
    memory.reset()
    const loops = setups.map((setup) => new PacketLoop(setup, NO_CHANNEL, memory))
    for (let burst = 0; burst < rounds * bursts.length && hasTime(); burst++) {
      for (const packet of bursts[burst % bursts.length]!) libc.write(near.podFd, packet)
      for (const loop of loops) while ((loop.waits.wait(0) > 0 || loop.sleepMs === 0) && hasTime()) loop.turn(1)
      while (libc.read(far.podFd, memory.addressAt(0), 1) > 0); // a short read discards the packet
    }
  }
  return counters.get('inbound.packets.passed')
}

/** The endpoint's subnets are single addresses of the node's. Adds its descriptors to `opened`. */
function openEndpoint(node: DataplaneSettings, index: number, opened: number[]): Endpoint | null {
  const pair = libc.datagramPair(QUEUE_BYTES)
  if (typeof pair === 'number') return null
  opened.push(...pair)
  const sockets = openUdpSockets(node.underlayAddress, 0, release(), 1)
  if ('errno' in sockets) return null
  const socketFd = sockets[0]!.fd
  const senderFds = openSenders(node.underlayAddress, Math.min(node.sourcePorts, 4))
  opened.push(socketFd, ...senderFds)
  const settings = {
    ...node,
    backlogBytes: BACKLOG_BYTES,
    mac: FIRST_MAC + index,
    subnet: node.subnet && { address: node.subnet.address + index, length: 32 },
    ipv6Subnet: node.ipv6Subnet && { address: node.ipv6Subnet.address + BigInt(index), length: 128 },
  }
  return { settings, tunFd: pair[0], podFd: pair[1], socketFd, senderFds }
}

function subnetsOf({ settings }: Endpoint) {
  return [settings.subnet, settings.ipv6Subnet].filter((subnet) => subnet !== null)
}

function setupOf(own: Endpoint, peer: Endpoint, counters: Counters): WorkerSetup {
  const { settings, tunFd, socketFd, senderFds } = own
  const { underlayAddress, mac, vni } = peer.settings
  const vtep = { underlayAddress, port: localPort(peer.socketFd), mac, vni }
  const entries = subnetsOf(peer).map((prefix) => ({ prefix, vtep }))
  return {
    settings,
    descriptors: { tunFd, socketFd, senderFds, pathFds: null, wakeUpFd: -1 },
    counters: counters.buffer,
    dropLog: dropLogMemory(),
    traces: [],
    table: { table: encodeForwardingTable(entries, 1), activity: activityMemory(1) },
    isStandby: false,
  }
}

// The packet loops of two nodes, from the bundle that the workers of a build run. They exchange datagrams over loopback.
import { release } from 'node:os'
import { join } from 'node:path'
import { Counters } from '../../dataplane/engine/accounting/counters.ts'
import { activityMemory } from '../../dataplane/engine/accounting/peer-activity.ts'
import { dropLogMemory } from '../../dataplane/engine/flight-recorder/drop-log.ts'
import { encodeForwardingTable } from '../../dataplane/forwarding/forwarding-table.ts'
import { USERSPACE_MAC_OCTET } from '../../dataplane/forwarding/remote-vtep.ts'
import * as libc from '../../dataplane/io/linux/libc.ts'
import { openSenders, openUdpSockets } from '../../dataplane/io/linux/udp-open.ts'
import type { PacketMemory } from '../../dataplane/memory/packet-memory.ts'
import { type DataplaneSettings, DEFAULT_DATAPLANE_SETTINGS } from '../../dataplane/settings.ts'
import type { loopMemoryBytes, PacketLoop } from '../../dataplane/worker/packet-loop.ts'
import { ip } from '../../test/support/engine/packets.ts'
import { NODES, PORT } from '../engine/scenario.ts'

const QUEUE_BYTES = 4 * 1024 * 1024
const ignore = () => undefined
const NO_CHANNEL = { nextCommand: ignore, report: ignore, onReceivable: ignore, onRoom: ignore }

interface Bundle {
  readonly PacketLoop: typeof PacketLoop
  readonly PacketMemory: typeof PacketMemory
  readonly loopMemoryBytes: typeof loopMemoryBytes
}

export interface Node {
  readonly loop: PacketLoop
  readonly counters: Counters
  /** The other end of its device. */
  readonly podFd: number
}

/** The defaults of a daemon. */
function settingsOf(index: 0 | 1): DataplaneSettings {
  return {
    ...DEFAULT_DATAPLANE_SETTINGS,
    subnet: NODES[index].subnet,
    mac: USERSPACE_MAC_OCTET * 2 ** 40 + index + 1,
    underlayAddress: ip(`127.0.0.${index + 1}`),
    sourcePorts: 128,
    sharesSourcePort: true,
    adaptiveSourcePorts: true,
    mergePastPush: true,
    mergeUdp: true,
    mergeOnlyUdpFloods: true,
  }
}

/** `clone` is the root of a build. @throws Error when the kernel refuses a socket */
export async function openNodes(clone: string): Promise<readonly [Node, Node]> {
  const bundle: Bundle = await import(join(clone, 'dist/dataplane/worker/worker-main-packet-loop.js'))
  // A worker has one memory in its life, and V8 compiles for that.
  const memory = new bundle.PacketMemory(2 * bundle.loopMemoryBytes(settingsOf(0)), libc.addressOf)
  const open = (own: DataplaneSettings, { subnet, underlayAddress, mac, vni }: DataplaneSettings): Node => {
    const pair = libc.datagramPair(QUEUE_BYTES)
    const sockets = openUdpSockets(own.underlayAddress, PORT, release(), 1)
    if (typeof pair === 'number' || 'errno' in sockets) throw new Error('the kernel has refused a socket')
    const { fd: socketFd, maxSegments } = sockets[0]!
    const senderFds = openSenders(own.underlayAddress, own.sourcePorts)
    const entries = [{ prefix: subnet!, vtep: { underlayAddress, port: PORT, mac, vni } }]
    const counters = new Counters()
    const setup = structuredClone({
      settings: { ...own, maxSegments },
      descriptors: { tunFd: pair[0], socketFd, senderFds, pathFds: null, wakeUpFd: -1 },
      counters: counters.buffer,
      dropLog: dropLogMemory(),
      traces: [],
      table: { table: encodeForwardingTable(entries, 1), activity: activityMemory(1) },
      isStandby: false,
    })
    return { loop: new bundle.PacketLoop(setup, NO_CHANNEL, memory), counters, podFd: pair[1] }
  }
  return [open(settingsOf(0), settingsOf(1)), open(settingsOf(1), settingsOf(0))]
}

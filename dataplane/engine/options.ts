// The options of an engine, and the state that its two directions share.
import type { PacketDevice } from '../driver/packet-device.ts'
import type { Receiver, UnderlaySocket } from '../driver/underlay-socket.ts'
import type { Encapsulation } from '../encap/encapsulation.ts'
import type { ForwardingTable } from '../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../memory/packet-memory.ts'
import type { EngineSettings } from '../settings.ts'
import type { Direction } from '../step.ts'
import type { Counters } from './accounting/counters.ts'
import type { PeerActivity } from './accounting/peer-activity.ts'
import type { DropRecorder } from './flight-recorder/drop-recorder.ts'
import type { VerdictSource } from './scheduler/congestion-signal.ts'
import type { TrafficMeter } from './scheduler/traffic-meter.ts'
import type { PeerAddresses } from './source-check/peer-addresses.ts'

export interface EngineOptions {
  /** At least ENGINE_MEMORY_BYTES (engine.ts) of it must be free. */
  readonly memory: PacketMemory
  readonly device: PacketDevice
  readonly socket: UnderlaySocket
  /** Receives in place of `socket`, as a scheduler in front of it does. */
  readonly receiver?: Receiver
  /** The backlogs of such a scheduler. The engine marks or drops packets of the flows that fill them. */
  readonly backlogs?: Readonly<Record<Direction, VerdictSource>>
  readonly encapsulation: Encapsulation
  readonly counters: Counters
  readonly settings: EngineSettings
  /** Milliseconds since any origin; positive. */
  readonly nowMs: () => number
  /** Peer IDs of an IPv6 underlay, shared with the socket; absent over IPv4. */
  readonly peerAddresses?: PeerAddresses
  /** Memory from dropLogMemory, in which the last drops are kept for a DropLogReader. */
  readonly dropLog?: SharedArrayBuffer
  /** Counts the data that passes, for the pacer of a worker. */
  readonly meter?: TrafficMeter
}

/** The options of an engine, and the shared state of its directions. */
export interface DirectionOptions extends EngineOptions {
  readonly receiver: Receiver
  readonly peerAddresses: PeerAddresses
  /** Empty, until the first table is handed over. */
  readonly table: ForwardingTable
  readonly activity: PeerActivity
  readonly drops: DropRecorder
}

/**
 * Packets after which a direction ends its turn, so that the other one runs as well. Super-packets and GRO batches count as
 * the packets that they stand for; a turn finishes what it has read.
 */
export const TURN_PACKETS = 1024

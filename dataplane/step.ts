// The steps of packets, as data. The engine emits steps into a sink, which is null while nothing is traced. Readers of
// steps (src/tools/trace) render them as text.
//
// A packet ID is a hash of inner fields that encapsulation leaves alone, so that it is equal at every capture point and on
// every host. A super-packet has an ID, and so has each of its segments. Offsets (`at`) point into the worker's packet
// memory and are valid only during the call. Inside the engine a packet that is not traced has the ID 0.
import type { DropReason } from './drop-reason.ts'
import type { ForwardingEntry, UnderlayAddress } from './forwarding/remote-vtep.ts'

export type Direction = 'outbound' | 'inbound'

/** The result of a transport checksum. */
export type ChecksumVerdict = 'completed' | 'verified' | 'partial' | 'unused' | 'bad'

export type Step =
  // outbound: TUN → underlay, in the order of engine/outbound/outbound.ts
  | {
      readonly kind: 'tun-read'
      readonly id: number
      readonly at: number
      readonly length: number
      readonly gsoType: number
      readonly gsoSize: number
      readonly needsChecksum: boolean
    }
  | {
      readonly kind: 'lookup'
      readonly id: number
      readonly destination: number | bigint
      readonly generation: number
      readonly entry: ForwardingEntry | null
    }
  | { readonly kind: 'fit'; readonly id: number; readonly length: number; readonly mtuBytes: number }
  | {
      readonly kind: 'segment'
      readonly id: number
      readonly parent: number
      readonly index: number
      readonly at: number
      readonly headerLength: number
      readonly payloadAt: number
      readonly payloadLength: number
    }
  | { readonly kind: 'checksum'; readonly id: number; readonly verdict: ChecksumVerdict }
  | {
      readonly kind: 'encap'
      readonly id: number
      readonly at: number
      /** Bytes of the frame: tunnel header and inner packet. */
      readonly length: number
      /** Bytes of the tunnel header. */
      readonly headerLength: number
      /** Where the last `payloadLength` bytes of the frame lie: a segment's payload does not follow its headers. */
      readonly payloadAt: number
      /** 0 for a contiguous frame. */
      readonly payloadLength: number
      readonly outerTos: number
      readonly message: number
    }
  | {
      readonly kind: 'send'
      readonly message: number
      readonly address: UnderlayAddress
      readonly port: number
      /** 0 if the socket does not report it. */
      readonly sourcePort: number
      readonly packets: number
      readonly bytes: number
      readonly segmentSize: number
      readonly errno: number
    }
  // inbound: underlay → TUN, in the order of engine/inbound/inbound.ts
  | {
      readonly kind: 'receive'
      /** Each frame of a GRO batch has a separate step, with the same number. */
      readonly datagram: number
      readonly at: number
      readonly length: number
      readonly address: UnderlayAddress
      readonly port: number
      readonly tos: number
      readonly segmentSize: number
    }
  | {
      readonly kind: 'decap'
      readonly id: number
      readonly datagram: number
      readonly at: number
      readonly length: number
    }
  | {
      readonly kind: 'source-check'
      readonly id: number
      readonly source: number | bigint
      readonly generation: number
      readonly entry: ForwardingEntry | null
    }
  | {
      readonly kind: 'ecn'
      readonly id: number
      readonly innerBefore: number
      readonly outer: number
      readonly inner: number
    }
  | { readonly kind: 'merge'; readonly id: number; readonly into: number; readonly index: number }
  | {
      readonly kind: 'tun-write'
      readonly id: number
      readonly packets: number
      /** Bytes of the inner packet or super-packet. */
      readonly bytes: number
      readonly gsoType: number
      readonly gsoSize: number
      readonly errno: number
    }
  // both directions
  | {
      readonly kind: 'drop'
      readonly id: number
      readonly direction: Direction
      readonly reason: DropReason
      /** More than 1 for a super-packet. */
      readonly packets: number
      readonly at: number
      readonly length: number
    }
  | {
      readonly kind: 'icmp-answer'
      readonly id: number
      readonly to: number | bigint
      readonly type: number
      readonly code: number
      readonly suppressed: boolean
      readonly at: number
      /** Bytes of the ICMP error with its IP header; 0 if it was suppressed, and in the flight recorder. */
      readonly length: number
    }

export type StepKind = Step['kind']

/** The number of a step in its direction's list (0: any time), and what happens in it. */
export const STEPS = {
  'tun-read': { direction: 'outbound', number: 1, about: 'read from the TUN' },
  lookup: { direction: 'outbound', number: 3, about: 'longest prefix in the forwarding table' },
  fit: { direction: 'outbound', number: 4, about: 'compared with the MTU' },
  segment: { direction: 'outbound', number: 5, about: 'segment of a super-packet' },
  checksum: { direction: 'both', number: 5, about: 'transport checksum completed or verified' },
  encap: { direction: 'outbound', number: 6, about: 'encapsulated and queued for sending' },
  send: { direction: 'outbound', number: 7, about: 'handed to the UDP socket' },
  receive: { direction: 'inbound', number: 1, about: 'received from the UDP socket' },
  decap: { direction: 'inbound', number: 2, about: 'tunnel headers checked and removed' },
  'source-check': { direction: 'inbound', number: 3, about: "inner source compared with the sender's lease" },
  ecn: { direction: 'inbound', number: 4, about: 'congestion marks of outer and inner header combined' },
  merge: { direction: 'inbound', number: 6, about: 'coalesced into a super-packet' },
  'tun-write': { direction: 'inbound', number: 7, about: 'written to the TUN' },
  drop: { direction: 'both', number: 0, about: 'dropped, for the reason given' },
  'icmp-answer': { direction: 'both', number: 0, about: 'answered with an ICMP error' },
} as const satisfies Record<StepKind, { direction: Direction | 'both'; number: number; about: string }>

/** A step with its time and a copy of its bytes. */
export interface RecordedStep {
  /** CLOCK_MONOTONIC, nanoseconds: comparable between processes of one machine. */
  readonly timeNs: bigint
  /** `message`, `datagram` and `into` refer to steps of the same worker. */
  readonly worker: number
  readonly step: Step
  /** The packet or frame, up to the snap length; empty for a step without bytes. */
  readonly bytes: Uint8Array
}

/**
 * Skips this packet, and permits the engine to skip the following ones without asking if they have the same ports and the
 * same IP header, IPv4 identification and checksum aside.
 */
export const SKIP_FLOW = 0
export const SKIP_PACKET = 1
/** Traces this packet, and permits the engine to report such following ones to the `repeat` methods of the sink. */
export const TRACE_FLOW = 2
export const TRACE_PACKET = 3
/** The responses of several sinks are combined by bitwise or. */
export type Selection = typeof SKIP_FLOW | typeof SKIP_PACKET | typeof TRACE_FLOW | typeof TRACE_PACKET

export function isTraced(selection: Selection): boolean {
  return selection >= TRACE_FLOW
}

/** Returns whether the following packets of the flow may use the flow cache. */
export function holdsForFlow(selection: Selection): boolean {
  return selection === SKIP_FLOW || selection === TRACE_FLOW
}

/** Called on the worker's thread, in the order of the steps; must not throw. */
export interface StepSink {
  /**
   * Called before the first step of the inner packet of `length` bytes at `at`, which is not checked yet. Absent: every
   * packet is traced. Steps about whole messages may also be emitted for packets that were skipped.
   */
  select?(at: number, length: number): Selection
  step(step: Step): void
  /**
   * Replaces the steps up to `encap` of a read of `length` bytes at `at`: they repeat those of the last selected packet,
   * which was read in the same turn. The 16 bits at `checksumOffset` in the packet were `checksumAsRead` before the engine completed them.
   * Consecutive repeats in a message lie at equal distances, and stay in memory until {@link beforeSend}.
   */
  repeatOutbound?(at: number, length: number, message: number, checksumOffset: number, checksumAsRead: number): void
  /**
   * Replaces the steps up to `merge` of the `count` frames that follow the last selected one in its GRO batch. Their
   * inner packets, `length` bytes with padding, lie every `stride` bytes from `at` on.
   */
  repeatInbound?(at: number, length: number, stride: number, count: number): void
  /**
   * Marks the time of the `send` step of that message. The step follows the call, because it holds the result; the peer
   * may have received the message before the call returns.
   */
  beforeSend?(message: number): void
  /** Marks the time of the `tun-write` step that follows the call. */
  beforeWrite?(): void
}

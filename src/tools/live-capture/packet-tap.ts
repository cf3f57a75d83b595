// A running capture on all devices of one node.

export interface TapOptions {
  /** The path of the node's network namespace; `undefined` for that of this process. */
  readonly netns: string | undefined
  /** The words in front of a program that run it in that namespace. */
  readonly enter: readonly string[]
  /** An expression of pcap-filter(7). */
  readonly filter: string
  readonly snapBytes: number
  readonly bufferBytes: number
}

export interface TapStatistics {
  /** Milliseconds since 1970. */
  readonly timeMs: number
  /** Packets that had found the buffer full by then. */
  readonly missed: number
}

export interface PacketTap {
  /** Time that a packet takes from the kernel to `read`, at most, while nothing else waits. */
  readonly delayMs: number
  /**
   * Returns the next bytes of a pcap file, or `null` if none wait. If they end with a whole record, the next call may
   * overwrite them.
   * @throws Error if the capture has failed
   */
  read(): Uint8Array | null
  /** Returns the latest statistics. They also show until when the capture has run. @throws Error as `read` */
  statistics(): TapStatistics
  /** Must be the last call. */
  close(): void
}

/** Resolves when packets are captured. @throws Error */
export type OpenTap = (options: TapOptions) => Promise<PacketTap>

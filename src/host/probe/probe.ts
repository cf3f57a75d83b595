// What a probe is, and what can become of it.
import { tcp } from '../../../dataplane/index.ts'

/** The discard service (RFC 863), which is closed on nearly all hosts. */
export const DISCARD_PORT = tcp.PROBE_PORT

export interface ProbeTarget {
  /** The path of the sender's network namespace; default: that of this process. */
  readonly netns?: string | undefined
  readonly address: number | bigint
  /** Default: a SYN if there is a port, else an echo request. `udp` and `ipip` are packets without content. */
  readonly protocol?: 'udp' | 'ipip'
  readonly port?: number | undefined
  /** TTL or hop limit, 1 to 255; default: the kernel's. */
  readonly ttl?: number | undefined
  /** Default: the kernel chooses it. */
  readonly source?: number | bigint | undefined
  /** Bytes behind the ICMP header of an echo request; default: none. */
  readonly dataBytes?: number
  /** Four bytes that fill the data; default: zeros. */
  readonly pattern?: number | undefined
  /**
   * True: sets DF, so that no router fragments the packet. False: this kernel and, over IPv4, routers may fragment it.
   * Absent: the kernel's default for programs, no fragmentation up to the known path MTU.
   */
  readonly dontFragment?: boolean | undefined
}

/** An ICMP error. */
interface ProbeRefusal {
  /** `unrouted`: its sender tried to forward the probe, and had no route or saw the TTL expire. `no-host`: it found no neighbour. */
  readonly kind: 'unrouted' | 'no-host' | 'rejected'
  readonly by: number | bigint
}

/** What another host, or a router, has sent back. */
export type ProbeResponse = { readonly kind: 'connected' | 'reset' | 'echo' } | ProbeRefusal

export type ProbeOutcome =
  | { readonly kind: 'echo'; readonly roundTripMs: number }
  /** `isRepeated`: the kernel has sent the SYN again meanwhile, so the first one may have been lost. */
  | { readonly kind: 'connected' | 'reset'; readonly isRepeated: boolean }
  /** `errno` is what a socket would report. `text` has the words of ping(8). */
  | (ProbeRefusal & { readonly errno: number; readonly text: string })
  /** `by` is `null` for this kernel. */
  | { readonly kind: 'too-big'; readonly limitBytes: number; readonly by: number | bigint | null }
  /** This kernel has refused to send the probe. */
  | { readonly kind: 'not-sent'; readonly errno: number }

export function isAnswer(response: ProbeResponse | null): boolean {
  return response?.kind === 'connected' || response?.kind === 'reset'
}

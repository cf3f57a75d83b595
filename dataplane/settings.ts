// The settings of a userspace dataplane: plain data, decoded once on the main thread and handed whole to the worker, its
// driver and its engine. Each of them reads what it needs.
import type { UnderlayAddress } from './forwarding/remote-vtep.ts'
import type { Ipv4Prefix, Ipv6Prefix, Prefix } from './wire/prefix.ts'

/**
 * How packets reach the kernel. `offload`: system calls with every offload that the kernel grants. `plain`: a TUN
 * without virtio-net headers, and one packet a system call in every direction. `dgram`: Node's own UDP sockets
 * (io/node/dgram-socket.ts). `raw`: outer headers built in JavaScript (io/raw/raw-socket.ts).
 */
export type WorkerDriver = 'offload' | 'plain' | 'dgram' | 'raw'

/** Segmented sends (UDP_SEGMENT). `auto`: unless the kernel is known to be faulty or the self-test fails. */
export type UdpGsoMode = 'auto' | 'on' | 'off'

/**
 * DF of sent datagrams. `clear`: datagrams that are too large may be fragmented, by routers over IPv4, by this kernel
 * over IPv6, where routers never fragment. `set`: a datagram larger than its path, as far as the kernel knows it, is
 * refused with EMSGSIZE.
 */
export type OuterDf = 'clear' | 'set'

/**
 * `strict`: the outer source must be the address of the peer behind which the inner source lies. `peer`: it must be
 * the address of some lease. `off`: any source is accepted, as by the kernel's VXLAN.
 */
export type SourceCheckMode = 'strict' | 'peer' | 'off'

/** `ports` source ports from `firstPort` on. */
export interface RawPorts {
  readonly firstPort: number
  readonly ports: number
}

/** The range from which sending sockets take their ports. It lies between those of mosh (to 61000) and Mumble (64738). */
export const SENDER_PORTS = { first: 61_001, last: 63_999 } as const

/** The settings that the operator chooses. */
export interface OperatorSettings {
  readonly driver: WorkerDriver
  /** Threads, each with its own queues of the TUN and its own sockets: 1 to 16. */
  readonly workers: number
  /** True if workers compile their hot path before the first packet (worker/warm-up.ts); needs the driver `offload`. */
  readonly warmUp: boolean
  /** True if workers ask for real-time priority (worker/pacer.ts); for the drivers `offload` and `plain`. Default: false. */
  readonly realtime?: boolean
  /** Microseconds for which a worker of these drivers polls after a packet, unless it is `realtime`. Default: 0. */
  readonly busyPollUs?: number
  /** True if a worker with neither of these polls while that shortens round trips (worker/adaptive-pacer.ts). Default: false. */
  readonly adaptivePolling?: boolean
  /** True if a worker with neither of these pauses briefly during a transfer (worker/moderating-pacer.ts). Default: false. */
  readonly interruptModeration?: boolean
  /** UDP source ports that flows are spread over: 1 (the service port) to 256. */
  readonly sourcePorts: number
  /** True if all flows to a peer with a userspace dataplane use the first of these ports, and so share sends. Default: false. */
  readonly sharesSourcePort?: boolean
  /**
   * True if a TCP connection gets another port when it turns into bulk or times out (engine/outbound/source-ports.ts).
   * `sharesSourcePort` then holds for light TCP connections only. Default: false.
   */
  readonly adaptiveSourcePorts?: boolean
  readonly udpGso: UdpGsoMode
  /** True if GSO packets and partial checksums may cross the TUN. */
  readonly tunOffload: boolean
  /**
   * Whether TCP super-packets leave whole through a TAP. `on`: where that is possible and faster. `auto`: only under bulk traffic,
   * and where the TAP can neither lose nor reorder more than the socket.
   */
  readonly tunnelGso: 'auto' | 'on' | 'off'
  readonly outerDf: OuterDf
  readonly sourceCheck: SourceCheckMode
  /** Inner sources that any peer may forward, in `strict` mode too. */
  readonly sourceAllow: readonly Prefix[]
}

/** The settings that the engine uses. Of these only the MTU changes while it runs, see Engine.setMtu. */
export interface EngineSettings
  extends Pick<OperatorSettings, 'sourceCheck' | 'sourceAllow' | 'sharesSourcePort' | 'adaptiveSourcePorts'> {
  /** This node's overlay address, unsigned 32-bit: the source of ICMP errors. `null`: no ICMP errors. */
  readonly overlayAddress: number | null
  /** This node's IPv6 overlay address, unsigned 128-bit. `null`: no ICMPv6 errors. */
  readonly overlayIpv6: bigint | null
  /** This node's subnets: inbound packets must be for them. `null` for a family that does not cross the tunnel. */
  readonly subnet: Ipv4Prefix | null
  readonly ipv6Subnet: Ipv6Prefix | null
  /** Largest inner packet that crosses the tunnel without outer fragments, in bytes. */
  readonly mtuBytes: number
  /** True if TCP segments are coalesced towards the TUN. */
  readonly mergeTcp: boolean
  /**
   * True if coalescing goes on behind a full segment with PSH, as RFC 9293 allows. Where the round trip is long, as on a busy
   * host, Linux sends super-packets of two segments and sets PSH on each. Each would cost a write and an ACK. Default: false.
   */
  readonly mergePastPush?: boolean
  /** True if UDP datagrams are coalesced towards the TUN (safe from kernel 6.8.5 on). */
  readonly mergeUdp: boolean
  /**
   * True if small datagrams are coalesced only in floods. A capture shows coalesced datagrams as one, and so would hide one of two
   * DNS responses. Default: false.
   */
  readonly mergeOnlyUdpFloods?: boolean
  /**
   * If set, peers outside this prefix of the underlay get a pod's datagrams one by one, as from the kernel's VXLAN. That is for a
   * path with a queue that the worker cannot see, and which would count a batch as one packet. Default: all peers get batches.
   */
  readonly datagramBatchesWithin?: Prefix | undefined
}

/** A node without addresses that checks sources strictly and coalesces: to be completed. */
export const DEFAULT_ENGINE_SETTINGS: EngineSettings = {
  overlayAddress: null,
  overlayIpv6: null,
  subnet: null,
  ipv6Subnet: null,
  mtuBytes: 1450,
  sourceCheck: 'strict',
  sourceAllow: [],
  mergeTcp: true,
  mergeUdp: true,
}

/** The settings that are known before a worker starts; its descriptors are passed with them (worker/messages.ts). */
export interface DataplaneSettings extends OperatorSettings, EngineSettings {
  readonly encapsulation: 'vxlan' | 'udp' | 'ipip'
  /** 24 bits; 0 where the encapsulation has no VNI. */
  readonly vni: number
  /** This node's VTEP MAC, a 48-bit number; 0 where the encapsulation has no MACs. */
  readonly mac: number
  /** This node's underlay address, which determines the family of the sockets. */
  readonly underlayAddress: UnderlayAddress
  /** Segments that one send may carry, as the kernel granted it; 1 without UDP_SEGMENT. */
  readonly maxSegments: number
  /** The source ports that the raw driver writes into its headers. */
  readonly rawPorts: RawPorts
  /**
   * Bytes that may wait in each backlog of a worker with the driver `offload`, while other flows overtake them. With 0,
   * packets move in the order of their arrival. Default: {@link DEFAULT_BACKLOG_BYTES}.
   */
  readonly backlogBytes?: number
}

/**
 * One worker for VXLAN with VNI 1, without the offloads that need a test of the kernel. A program adds the two missing
 * settings, and its `subnet`.
 */
export const DEFAULT_DATAPLANE_SETTINGS: Omit<DataplaneSettings, 'mac' | 'underlayAddress'> = {
  ...DEFAULT_ENGINE_SETTINGS,
  mergeUdp: false,
  encapsulation: 'vxlan',
  vni: 1,
  driver: 'offload',
  workers: 1,
  warmUp: false,
  sourcePorts: 1,
  udpGso: 'auto',
  maxSegments: 1,
  tunOffload: true,
  tunnelGso: 'off',
  outerDf: 'clear',
  rawPorts: { firstPort: 8472, ports: 1 },
}

/** Holds what a TCP stream has in flight, which Linux limits to 4 MiB by default (tcp_wmem), twice over. */
export const DEFAULT_BACKLOG_BYTES = 8 * 1024 * 1024
/** A worker has a backlog for each direction. */
export const BACKLOGS = 2

// The probes of the network along paths, and their implementation with programs. Tests provide a simulated network
// instead.
import { type EchoOptions, type EchoResult, echo } from '../../host/echo.ts'
import { type RouteInfo, readLink, showJson } from '../../host/ip.ts'
import { askUdpPort, type UdpAnswer } from '../../host/udp-refusal.ts'
import type { DaemonStatus } from '../../status/daemon-status.ts'
import { familyOf, type Path, type PathOrigin, pathOriginOf } from './path.ts'
import type { SizeAnswer } from './sizes.ts'

/** The next hop of a packet. */
export interface Hop {
  /** Name of the outgoing interface. */
  readonly device: string
  /** Address of the gateway; `null` where the destination is on the link itself. */
  readonly gateway: string | null
}

export interface Probes {
  echo(address: string, options: EchoOptions): Promise<EchoResult>
  askUdpPort(address: string, port: number): Promise<UdpAnswer>
  /** Where this kernel sends packets to an address; `null` without a route. */
  hopTo(address: string): Promise<Hop | null>
  /** Wall clock, milliseconds since the epoch. */
  now(): number
}

/** Sends a series of echo requests with fixed number and time limit; the other options are given per call. */
export type Ask = (address: string, more?: Partial<EchoOptions>) => Promise<EchoResult>

/** Probes the peer's host itself, and at the same time if the UDP port of its tunnel is refused. */
export async function askUnderlay({ publicIp, port }: Pick<Path, 'publicIp' | 'port'>, ask: Ask, probes: Probes) {
  const [echoes, udp] = await Promise.all([
    ask(publicIp),
    port === 0 ? ('silent' as const) : probes.askUdpPort(publicIp, port),
  ])
  return { echoes, udp }
}

/** Probes if packets of a size reach an address without fragmentation. */
export async function askSize(address: string, packetBytes: number, ask: Ask): Promise<SizeAnswer> {
  return sizeAnswer(await ask(address, { packetBytes, dontFragment: true, anyAnswer: true }))
}

/** One answer to several requests suffices: the size passes. */
export function sizeAnswer({ received, tooBig }: EchoResult): SizeAnswer {
  return { passes: received > 0, limitBytes: tooBig?.limitBytes ?? null }
}

/** Longest wait for a refusal of the UDP port, milliseconds. */
const REFUSAL_WAIT_MS = 500

/** Probes of the real network. */
export function networkProbes(status: DaemonStatus | null): Probes {
  const own = [status?.node?.underlayAddress, status?.node?.ipv6Device?.underlayAddress]
  return {
    echo,
    askUdpPort: async (address, port) => {
      const localAddress = own.find((one) => one !== undefined && familyOf(one) === familyOf(address))
      if (localAddress === undefined) return 'silent'
      // Without a route or the local address, ping reports the error.
      return askUdpPort(address, port, localAddress, REFUSAL_WAIT_MS).catch(() => 'silent' as const)
    },
    hopTo: async (address) => {
      const family = familyOf(address) === 'IPv6' ? '-6' : '-4'
      const routes = await showJson<RouteInfo>('ip', [family, 'route', 'get', address]).catch(() => [])
      const { dev: device, gateway = null } = routes[0] ?? {}
      return device === undefined ? null : { device, gateway }
    },
    now: Date.now,
  }
}

/**
 * Returns this node with the present MTU of its underlay interface.
 * @throws FlanneletteError `host-command` when `ip` cannot run
 */
export async function readPathOrigin(status: DaemonStatus | null): Promise<PathOrigin | null> {
  const node = status?.node ?? null
  const underlay = node === null ? null : await readLink(node.underlayInterface)
  return pathOriginOf(status, underlay?.mtu ?? null)
}

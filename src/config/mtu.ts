// Computes the MTU of the overlay. `MTU` in flannel's config is that of the underlay: the overhead of the encapsulation
// is subtracted from it.

import {
  IPV4_OVERHEAD_BYTES,
  IPV6_OVERHEAD_BYTES,
  LEAST_IPV4_MTU_BYTES,
  LEAST_IPV6_MTU_BYTES,
  type TunnelName,
} from '../../dataplane/index.ts'
import type { IpFamily } from '../base/ip-family.ts'
import { ENCAPSULATIONS, type Encapsulation } from './encapsulations.ts'

/** Outer IPv6 40, UDP 8, WireGuard's header 16 and tag 16. flannel subtracts as much over IPv4. */
const WIREGUARD_OVERHEAD_BYTES = 80

const OVERHEAD_BYTES: Readonly<Record<IpFamily, Readonly<Record<Encapsulation, number>>>> = {
  ipv4: { ...IPV4_OVERHEAD_BYTES, wireguard: WIREGUARD_OVERHEAD_BYTES, none: 0 },
  ipv6: { ...IPV6_OVERHEAD_BYTES, wireguard: WIREGUARD_OVERHEAD_BYTES, none: 0 },
}

/** @throws Error for an encapsulation that the engine does not have, which no caller may pass */
export function tunnelOf(encapsulation: Encapsulation): TunnelName {
  const { engine } = ENCAPSULATIONS[encapsulation]
  if (engine === null) throw new Error('the engine has no such tunnel')
  return engine
}

export interface MtuChoice {
  /** MTU of the overlay device. */
  readonly overlayBytes: number
  /** The calculation for the operator: `underlay 1420 − overhead 50 = 1370`. */
  readonly how: string
  /** Set when the configured MTU does not fit through the interface. */
  readonly warning: string | null
}

/** Returns the smallest MTU of an overlay, in bytes: Linux disables IPv6 on a device with less than 1280. */
export function smallestOverlayBytes(hasIpv6: boolean): number {
  return hasIpv6 ? LEAST_IPV6_MTU_BYTES : LEAST_IPV4_MTU_BYTES
}

/** Overhead of a tunnel in bytes: larger between IPv6 addresses of hosts. */
export function overheadBytes(encapsulation: Encapsulation, overIpv6: boolean): number {
  return OVERHEAD_BYTES[overIpv6 ? 'ipv6' : 'ipv4'][encapsulation]
}

/** Returns the overlay MTU. `configured` is the config's underlay MTU in bytes, `null` to use that of the interface. */
export function chooseMtu(
  encapsulation: Encapsulation,
  interfaceBytes: number,
  configured: number | null,
  overIpv6 = false,
): MtuChoice {
  const overhead = overheadBytes(encapsulation, overIpv6)
  const underlay = configured ?? interfaceBytes
  const overlayBytes = underlay - overhead
  const warning =
    underlay > interfaceBytes
      ? `Backend.MTU ${underlay} is larger than the interface's ${interfaceBytes}: large packets will be fragmented or lost`
      : null
  return { overlayBytes, how: `underlay ${underlay} − overhead ${overhead} = ${overlayBytes}`, warning }
}

/** The overlay of a running node, in bytes. */
export interface RunningOverlay {
  readonly mtuBytes: number
  readonly hasIpv6: boolean
  /** True if the tunnel is between IPv6 addresses of hosts. */
  readonly overIpv6?: boolean
}

/** The effect of a new MTU of the interface on a running node. */
export interface MtuChange {
  /** MTU of the overlay from now on, in bytes; equal to the previous MTU if it does not change. */
  readonly overlayBytes: number
  /** For the operator; `null` when nothing changes. */
  readonly sentence: string | null
}

/** A configured MTU stays; so does the previous MTU if that of the interface is too small. */
export function followMtu(
  encapsulation: Encapsulation,
  interfaceBytes: number,
  configured: number | null,
  { mtuBytes, hasIpv6, overIpv6 = false }: RunningOverlay,
): MtuChange {
  const { overlayBytes, how, warning } = chooseMtu(encapsulation, interfaceBytes, configured, overIpv6)
  const stays = `the interface has an MTU of ${interfaceBytes} now, the overlay keeps ${mtuBytes}`
  if (configured !== null) {
    const danger = warning === null ? '' : `; ${warning}`
    return { overlayBytes: mtuBytes, sentence: `${stays}: Backend.MTU ${configured} is fixed by the config${danger}` }
  }
  const least = smallestOverlayBytes(hasIpv6)
  if (overlayBytes < least) {
    return { overlayBytes: mtuBytes, sentence: `${stays}: ${how} is too small, at least ${least} are needed` }
  }
  if (overlayBytes === mtuBytes) return { overlayBytes, sentence: null }
  const pods = 'new pods get it from subnet.env, existing ones keep theirs until they are created again'
  return { overlayBytes, sentence: `MTU of the overlay: ${how}, it was ${mtuBytes}; ${pods}` }
}

// A WireGuard device as the backend sees it, whether the kernel or a program implements it. Keys are in base64.
import { formatPrefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import type { LinkInfo } from '../../../host/ip.ts'
import { evaluateOverlayDevice } from '../../../host/overlay-link.ts'

export type Implementation = 'kernel' | 'program'

export interface DeviceState {
  /** `null` for a new device. */
  readonly privateKey: string | null
  /** 0 while the device does not listen. */
  readonly port: number
  /** By public key. */
  readonly peers: ReadonlyMap<string, DevicePeer>
}

/** What a peer may send, and the secret that it must know. */
interface PeerAccess {
  readonly subnets: readonly string[]
  readonly presharedKey: string | null
}

export interface DevicePeer extends PeerAccess {
  /** `192.0.2.2:51820`, `[2001:db8::2]:51820`; `null` if the device knows none. */
  readonly endpoint: string | null
  readonly keepaliveSeconds: number
  /** Wall-clock milliseconds; 0 for never. */
  readonly handshakeWallMs: number
  readonly sentBytes: number
  readonly receivedBytes: number
}

/** Adds or changes a peer. What is `null` stays as it is: new subnets interrupt the peer's packets for a moment. */
export interface PeerSettings {
  readonly publicKey: string
  readonly access: PeerAccess | null
  /** Present if the peer loses only subnets that others get in this change, so that a device need not replace its list. */
  readonly keepsSubnets?: true
  readonly endpoint: string | null
  readonly keepaliveSeconds: number
}

export interface DeviceChange {
  readonly privateKey?: string
  readonly port?: number
  /** Public keys of the peers that are removed, before the others are changed. */
  readonly removed: readonly string[]
  readonly changed: readonly PeerSettings[]
}

export interface WireguardDevice {
  readonly implementation: Implementation
  /** Of the program, if this daemon can see it. */
  readonly pid: number | null
  /** Changes nothing. @throws FlanneletteError if this host lacks what `ensure` needs */
  requireTools(): void
  /**
   * Creates what is missing; a device that works stays as it is. Resolves with whether a program was started.
   * @param link the existing device of this implementation, `null` without one
   */
  ensure(link: LinkInfo | null): Promise<boolean>
  read(): Promise<DeviceState>
  apply(change: DeviceChange): Promise<void>
}

/**
 * A program that does not report its private key lacks a part of WireGuard's interface. boringtun is one; it also ends when a
 * peer is changed, and reports the age of a handshake in place of its time.
 */
export class UnsuitableProgramError extends FlanneletteError {
  constructor(program: string) {
    super('driver-unavailable', `${program} cannot serve as WireGuard: its socket does not report the private key`, {
      remedy: steps(
        'Remove --wireguard-program to use wireguard-go.',
        step("Or load the kernel's WireGuard module.", sh`modprobe wireguard`),
      ),
    })
  }
}

/**
 * Returns what implements an existing device. A kernel device of flanneld counts as ours: it has the same settings.
 * @throws FlanneletteError `device-foreign`
 */
export function implementationOf(link: LinkInfo): Implementation {
  if (link.linkinfo?.info_kind === 'wireguard') return 'kernel'
  const found = evaluateOverlayDevice(link.ifname, link)
  if (found.kind !== 'foreign') return 'program'
  throw new FlanneletteError('device-foreign', `${link.ifname} is already there: ${found.what}`, {
    remedy: step('If nothing needs that device, delete it.', found.removeCommand),
  })
}

/** Returns a subnet as leases have it: programs differ in how they shorten IPv6 addresses. */
export function canonicalSubnet(text: string): string {
  const prefix = text.includes(':') ? parseIpPrefix(text) : null
  return prefix === null ? text : formatPrefix(prefix)
}

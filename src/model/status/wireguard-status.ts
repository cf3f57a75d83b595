// What the status document has of the backend `wireguard`. It contains no private and no preshared key.
import type { WireguardMode } from '../../config/backend-config.ts'

export interface WireguardStatus {
  /** Of this node, in base64; `null` until the key file is read. */
  readonly publicKey: string | null
  readonly mode: WireguardMode
  /** `PersistentKeepaliveInterval`; 0 for off. */
  readonly keepaliveSeconds: number
  readonly hasPresharedKey: boolean
  /** `Backend.Hub`; absent in a network without a hub. */
  readonly hub?: string
  /** `--wireguard-program`; `null` with the kernel's devices. */
  readonly program: string | null
  readonly devices: readonly WireguardDeviceStatus[]
}

export interface WireguardDeviceStatus {
  readonly device: string
  /** UDP port on which it listens. */
  readonly port: number
  /** Of the program; `null` for the kernel's device, and if the daemon cannot see the process, as in another pod. */
  readonly pid: number | null
}

/** A peer as one device knows it. */
export interface SessionStatus {
  readonly device: string
  readonly publicKey: string
  /** Address and port that the device sends to: those of the lease, or the source of the peer's last message. */
  readonly endpoint: string | null
  /** Where the peer was last heard from, if that is not the endpoint of its lease. It stays while the peer is silent. */
  readonly heardFrom?: string
  /** Present while packets to the peer go to this hub. The other fields describe the direct session, which the device keeps trying. */
  readonly through?: { readonly name: string } & Pick<SessionStatus, 'publicKey' | 'endpoint' | 'lastHandshake'>
  /** ISO 8601; `null` for never. */
  readonly lastHandshake: string | null
  /** Bytes of WireGuard's messages, with handshakes and keepalives. */
  readonly sentBytes: number
  readonly receivedBytes: number
}

/** The values of a peer over all of its sessions. */
export function sessionTotals(sessions: readonly SessionStatus[]) {
  const handshakes = sessions.flatMap(({ lastHandshake }) => lastHandshake ?? []).sort()
  return {
    lastHandshake: handshakes.at(-1) ?? null,
    sentBytes: sessions.reduce((sum, { sentBytes }) => sum + sentBytes, 0),
    receivedBytes: sessions.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0),
  }
}

// Compares the wanted peers of a device with those that it has, and keeps the history of each.
//
// A device sends to the source of a peer's last authentic message, which behind NAT is not the address of the lease. So an
// endpoint is set only for a new peer, when its lease names another one, and when the peer is silent and has no session.
import type { WireguardConfig } from '../../../config/backend-config.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { isoOrNull } from '../../../model/status/lease-status.ts'
import { isSilent } from '../../../model/status/peer-watch.ts'
import type { PeerSession } from '../backend.ts'
import type { DeviceChange, DevicePeer, DeviceState, PeerSettings } from './device.ts'
import { type ReadTime, SessionHistory } from './session-history.ts'
import type { UniquePeers, WantedPeer } from './wanted-peers.ts'

/**
 * A device starts a handshake when the keepalive of a peer is switched on, so it is on until the next check. Without that, a
 * peer that has lost its session, or does not know the endpoint of this node, would lose packets for up to 15 s. It stays on
 * for a silent peer, whose state would otherwise not change before a pod sends to it.
 */
const HANDSHAKE_KEEPALIVE_SECONDS = 25

interface KnownPeer {
  /** What the device was last brought to. */
  readonly wanted: WantedPeer
  readonly history: SessionHistory
  /** The source of the peer's last message, if that is not the endpoint of its lease. */
  readonly heardFrom: string | null
}

export class PeerTable {
  readonly #device: string
  readonly #config: WireguardConfig
  /** By public key. Outlives a program, whose successor gets the endpoints that it had learnt. */
  #known: ReadonlyMap<string, KnownPeer> = new Map()
  #bySubnet: ReadonlyMap<string, KnownPeer> = new Map()
  #pending: readonly Condition[] = []

  constructor(device: string, config: WireguardConfig) {
    this.#device = device
    this.#config = config
  }

  /** The reason for each subnet that gets no packets. */
  get pending(): readonly Condition[] {
    return this.#pending
  }

  /** `contactsAll`: every peer is sent a message, not only the new and the moved ones. */
  plan({ peers }: UniquePeers, present: DeviceState['peers'], contactsAll: boolean): DeviceChange {
    return {
      removed: [...present.keys()].filter((publicKey) => !peers.has(publicKey)),
      changed: [...peers.values()].flatMap((peer) => this.#changesOf(peer, present.get(peer.publicKey), contactsAll)),
    }
  }

  /** Takes the peers of the device after the planned change. */
  record({ peers, refused }: UniquePeers, present: DeviceState['peers'], now: ReadTime): void {
    const known = new Map<string, KnownPeer>()
    const pending = [...refused]
    for (const [publicKey, wanted] of peers) {
      const peer = present.get(publicKey)
      if (peer === undefined) continue
      const before = this.#known.get(publicKey)
      const heardFrom = sourceOf(peer, wanted, before)
      const history = before?.history
      history?.update(peer, now)
      known.set(publicKey, { wanted, history: history ?? new SessionHistory(peer, now), heardFrom })
      if (peer.endpoint !== null) continue
      const data = { cause: wanted.blocker }
      pending.push(...wanted.subnets.map((subnet) => condition('wireguard-endpoint-missing', subnet, data)))
    }
    this.#known = known
    this.#bySubnet = new Map([...known.values()].map((peer) => [peer.wanted.subnets[0], peer]))
    this.#pending = pending
  }

  /** Returns `null` unless the subnet is the first one that this device has for a peer. */
  sessionOf(subnet: string): PeerSession | null {
    const known = this.#bySubnet.get(subnet)
    if (known === undefined) return null
    const { endpoint, handshakeWallMs, sentBytes, receivedBytes } = known.history.peer
    const { publicKey } = known.wanted
    const lastHandshake = isoOrNull(handshakeWallMs || null)
    const status = { device: this.#device, publicKey, endpoint, lastHandshake, sentBytes, receivedBytes }
    const { heardFrom } = known
    return { status: heardFrom === null ? status : { ...status, heardFrom }, state: known.history.state }
  }

  #changesOf(wanted: WantedPeer, peer: DevicePeer | undefined, contactsAll: boolean): PeerSettings[] {
    const { publicKey, subnets } = wanted
    const { presharedKey } = this.#config
    const hasAccess =
      peer?.presharedKey === presharedKey &&
      peer.subnets.length === subnets.length &&
      subnets.every((subnet) => peer.subnets.includes(subnet))
    const endpoint = this.#newEndpoint(wanted, peer)
    const contacts = endpoint !== null || (contactsAll && peer?.endpoint != null)
    const isAwaited = peer?.endpoint != null && isSilent(this.#known.get(publicKey)?.history ?? {})
    const keepaliveSeconds = this.#config.keepaliveSeconds || (contacts || isAwaited ? HANDSHAKE_KEEPALIVE_SECONDS : 0)
    const change = { publicKey, access: null, endpoint, keepaliveSeconds }
    if (!hasAccess) return [{ ...change, access: { subnets, presharedKey } }]
    if (contacts && peer.keepaliveSeconds > 0) return [{ ...change, keepaliveSeconds: 0 }, change]
    return contacts || peer.keepaliveSeconds !== keepaliveSeconds ? [change] : []
  }

  /** Returns `null` if the device keeps the endpoint that it has. */
  #newEndpoint({ publicKey, endpoint }: WantedPeer, peer: DevicePeer | undefined): string | null {
    const known = this.#known.get(publicKey)
    if (endpoint !== null && endpoint === peer?.endpoint) return null
    if (known === undefined) return (peer?.handshakeWallMs ?? 0) > 0 ? null : endpoint
    if (known.wanted.endpoint !== endpoint) return endpoint
    const { history } = known
    if (peer === undefined) return history.peer.endpoint ?? endpoint
    const isLost = isSilent(history) && !history.hasSession && peer.handshakeWallMs === history.peer.handshakeWallMs
    return isLost ? endpoint : null
  }
}

/** The endpoint of a silent peer goes back to that of its lease, which says nothing about where the peer was heard from. */
function sourceOf(peer: DevicePeer, { endpoint }: WantedPeer, before: KnownPeer | undefined): string | null {
  if (peer.handshakeWallMs > 0 && peer.endpoint !== endpoint) return peer.endpoint
  if (before === undefined || before.wanted.endpoint !== endpoint) return null
  return peer.receivedBytes > before.history.peer.receivedBytes ? null : before.heardFrom
}

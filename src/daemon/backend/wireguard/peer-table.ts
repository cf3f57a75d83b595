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
import { choosePath, type HubPeer, type PathChoice } from './hub.ts'
import type { KnownEndpoint, KnownEndpoints } from './known-endpoints.ts'
import { type ReadTime, SessionHistory } from './session-history.ts'
import type { UniquePeers, WantedPeer } from './wanted-peers.ts'

/**
 * A device starts a handshake when the keepalive of a peer is switched on, so it is on until the next check. Without that, a
 * peer that has lost its session, or does not know the endpoint of this node, would lose packets for up to 15 s. It stays on
 * for a silent peer, whose state would otherwise not change before a pod sends to it.
 */
const HANDSHAKE_KEEPALIVE_SECONDS = 25

/** Time for which a new device tries the endpoint from before a reboot, ahead of that of the lease; milliseconds. */
const REMEMBERED_TRIAL_MS = 30_000

interface KnownPeer {
  /** What the device was last brought to. */
  readonly wanted: WantedPeer
  readonly history: SessionHistory
  /** The source of the peer's last message, if that is not the endpoint of its lease. */
  readonly heardFrom: string | null
  /** The hub whose entry has the peer's subnets; `null` on the direct path. */
  readonly through: HubPeer | null
}

type NewAccess = Pick<PeerSettings, 'access' | 'keepsSubnets'>

export class PeerTable {
  readonly #device: string
  readonly #config: WireguardConfig
  /** By public key. Outlives a program, whose successor gets the endpoints that it had learnt. */
  #known: ReadonlyMap<string, KnownPeer> = new Map()
  #bySubnet: ReadonlyMap<string, KnownPeer> = new Map()
  #pending: readonly Condition[] = []
  #endpoints: KnownEndpoints

  /** @param endpoints those that an earlier daemon has learnt */
  constructor(device: string, config: WireguardConfig, endpoints: KnownEndpoints = new Map()) {
    this.#endpoints = endpoints
    this.#device = device
    this.#config = config
  }

  /** The reason for each subnet that gets no packets. */
  get pending(): readonly Condition[] {
    return this.#pending
  }

  /** Where the peers behind NAT were last heard from. */
  get endpoints(): KnownEndpoints {
    return this.#endpoints
  }

  /** `contactsAll`: every peer is sent a message, not only the new and the moved ones. */
  plan({ peers }: UniquePeers, present: DeviceState['peers'], contactsAll: boolean, hub?: HubPeer): DeviceChange {
    const entries = new Map([...peers.keys()].map((publicKey): [string, string[]] => [publicKey, []]))
    for (const { publicKey, subnets } of peers.values()) {
      const usesHub = hub !== undefined && this.#pathTo(publicKey, present.get(publicKey)) === 'hub'
      entries.get(usesHub ? hub.publicKey : publicKey)!.push(...subnets)
    }
    const placed = new Set([...entries.values()].flat())
    const changed = [...peers.values()].flatMap((wanted) => {
      const peer = present.get(wanted.publicKey)
      return this.#changesOf(wanted, peer, this.#newAccess(entries.get(wanted.publicKey)!, peer, placed), contactsAll)
    })
    return { removed: [...present.keys()].filter((publicKey) => !peers.has(publicKey)), changed }
  }

  /** Returns the condition of a hub that is silent while peers depend on it. */
  hubFault({ publicKey, name }: HubPeer): Condition | null {
    const count = [...this.#known.values()].filter(({ through }) => through !== null).length
    const isDown = count > 0 && isSilent(this.#known.get(publicKey)?.history ?? {})
    return isDown ? condition('hub-silent', name, { count }) : null
  }

  /** Takes the peers of the device after the planned change. */
  record({ peers, refused }: UniquePeers, present: DeviceState['peers'], now: ReadTime, hub?: HubPeer): void {
    const known = new Map<string, KnownPeer>()
    const pending = [...refused]
    for (const [publicKey, wanted] of peers) {
      const peer = present.get(publicKey)
      if (peer === undefined) continue
      const before = this.#known.get(publicKey)
      const heardFrom = sourceOf(peer, wanted, before)
      const history = before?.history
      history?.update(peer, now)
      const through = hub !== undefined && peer.subnets.length === 0 ? hub : null
      known.set(publicKey, { wanted, history: history ?? new SessionHistory(peer, now), heardFrom, through })
      if (peer.endpoint !== null || through !== null) continue
      const data = { cause: wanted.blocker }
      pending.push(...wanted.subnets.map((subnet) => condition('wireguard-endpoint-missing', subnet, data)))
    }
    this.#known = known
    this.#bySubnet = new Map([...known.values()].map((peer) => [peer.wanted.subnets[0], peer]))
    this.#pending = pending
    this.#endpoints = this.#endpointsOf(known)
  }

  #endpointsOf(known: ReadonlyMap<string, KnownPeer>): KnownEndpoints {
    const endpoints = new Map<string, KnownEndpoint>()
    for (const [publicKey, { wanted, history, heardFrom }] of known) {
      const source = heardFrom ?? (history.peer.handshakeWallMs > 0 ? null : this.#rememberedEndpoint(wanted))
      if (source !== null) endpoints.set(publicKey, { leased: wanted.endpoint, heardFrom: source })
    }
    return endpoints
  }

  /** Returns `null` if the peer's lease has got another address since. */
  #rememberedEndpoint({ publicKey, endpoint }: WantedPeer): string | null {
    const remembered = this.#endpoints.get(publicKey)
    return remembered?.leased === endpoint ? remembered.heardFrom : null
  }

  /** Returns `null` unless the subnet is the first one that this device has for a peer. */
  sessionOf(subnet: string): PeerSession | null {
    const known = this.#bySubnet.get(subnet)
    if (known === undefined) return null
    const { history, heardFrom, through } = known
    const { sentBytes, receivedBytes } = history.peer
    const hub = through && this.#known.get(through.publicKey)
    const status = {
      device: this.#device,
      ...farEndOf(known),
      sentBytes,
      receivedBytes,
      ...(heardFrom !== null && { heardFrom }),
      ...(hub && { through: { name: through.name, ...farEndOf(hub) } }),
    }
    return { subnet, status, state: history.state }
  }

  /** A new daemon has no history yet, and keeps the path that the device has. */
  #pathTo(publicKey: string, peer: DevicePeer | undefined): PathChoice {
    const present = peer?.subnets.length === 0 ? 'hub' : 'direct'
    const history = this.#known.get(publicKey)?.history
    if (history === undefined) return present
    const hasNewHandshake = (peer?.handshakeWallMs || history.peer.handshakeWallMs) !== history.peer.handshakeWallMs
    return choosePath({ present, hasSession: history.hasSession || hasNewHandshake, isSilent: isSilent(history) })
  }

  /**
   * Returns `null` if the entry needs no change. A device takes a subnet from one entry when another gets it.
   * @param placed the subnets of all entries
   */
  #newAccess(subnets: readonly string[], peer: DevicePeer | undefined, placed: ReadonlySet<string>): NewAccess | null {
    const access = { subnets, presharedKey: this.#config.presharedKey }
    if (peer?.presharedKey !== access.presharedKey) return { access }
    if (peer.subnets.some((subnet) => !placed.has(subnet))) return { access }
    return subnets.every((subnet) => peer.subnets.includes(subnet)) ? null : { access, keepsSubnets: true }
  }

  #changesOf(
    wanted: WantedPeer,
    peer: DevicePeer | undefined,
    newAccess: NewAccess | null,
    contactsAll: boolean,
  ): PeerSettings[] {
    const { publicKey } = wanted
    const endpoint = this.#newEndpoint(wanted, peer)
    const contacts = endpoint !== null || (contactsAll && peer?.endpoint != null)
    const isAwaited = peer?.endpoint != null && isSilent(this.#known.get(publicKey)?.history ?? {})
    const keepaliveSeconds = this.#config.keepaliveSeconds || (contacts || isAwaited ? HANDSHAKE_KEEPALIVE_SECONDS : 0)
    const change = { publicKey, access: null, endpoint, keepaliveSeconds }
    if (newAccess !== null || peer === undefined) return [{ ...change, ...newAccess }]
    if (contacts && peer.keepaliveSeconds > 0) return [{ ...change, keepaliveSeconds: 0 }, change]
    return contacts || peer.keepaliveSeconds !== keepaliveSeconds ? [change] : []
  }

  /** Returns `null` if the device keeps the endpoint that it has. */
  #newEndpoint(wanted: WantedPeer, peer: DevicePeer | undefined): string | null {
    const { publicKey, endpoint } = wanted
    const remembered = this.#rememberedEndpoint(wanted)
    const known = this.#known.get(publicKey)
    if (endpoint !== null && endpoint === peer?.endpoint) return null
    if (known === undefined) return (peer?.handshakeWallMs ?? 0) > 0 ? null : (remembered ?? endpoint)
    if (known.wanted.endpoint !== endpoint) return endpoint
    const { history } = known
    if (peer === undefined) return history.peer.endpoint ?? endpoint
    if (peer.endpoint === remembered && peer.handshakeWallMs === 0 && history.ageMs < REMEMBERED_TRIAL_MS) return null
    const isLost = isSilent(history) && !history.hasSession && peer.handshakeWallMs === history.peer.handshakeWallMs
    return isLost ? endpoint : null
  }
}

function farEndOf({ wanted: { publicKey }, history: { peer } }: KnownPeer) {
  return { publicKey, endpoint: peer.endpoint, lastHandshake: isoOrNull(peer.handshakeWallMs || null) }
}

/** The endpoint of a silent peer goes back to that of its lease, which says nothing about where the peer was heard from. */
function sourceOf(peer: DevicePeer, { endpoint }: WantedPeer, before: KnownPeer | undefined): string | null {
  if (peer.handshakeWallMs > 0 && peer.endpoint !== endpoint) return peer.endpoint
  if (before === undefined || before.wanted.endpoint !== endpoint) return null
  return peer.receivedBytes > before.history.peer.receivedBytes ? null : before.heardFrom
}

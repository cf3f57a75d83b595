// The names below any.internal: joins the claims of all hosts, publishes those of this host, and keeps the rules that lead each
// stable address to the containers of the name's owner. docs/design/names.md gives the reasons.
import { randomBytes } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import type { LocalNames } from '../local-names.ts'
import type { Lookup } from '../lookup-waits.ts'
import type { NamedNode } from '../name-files.ts'
import type { NameServerPlace } from '../name-plan.ts'
import type { ReportedHost, ReportedName } from '../name-report.ts'
import type { NameRules } from '../rules/name-rules.ts'
import { SHARED_DOMAIN } from '../stable-range.ts'
import { EndedAddresses } from './ended-addresses.ts'
import {
  formatList,
  type ListQuestion,
  type ListResponse,
  MAX_LIST_BYTES,
  type NameList,
  NO_VERSION,
} from './name-list.ts'
import { OwnClaims } from './own-claims.ts'
import { type ClaimsByHost, chooseOwners, contestedOwners, type Ownership } from './ownership.ts'
import { PeerLink } from './peer-link.ts'
import { readSharedState, writeSharedState } from './shared-file.ts'
import { StableAddresses } from './stable-addresses.ts'

/** Longest wait for a peer: of a start for its list, of a stop for its confirmation. */
const PEER_WAIT_MS = 1200
/** Interval of the updates while a claim or a hold waits for its time. */
const BUSY_MS = 250
/** The lists of many hosts change often, and the disk may be an SD card. */
const STORE_REST_MS = 1000
const NEVER = Number.POSITIVE_INFINITY

export class SharedNames {
  readonly #place: NameServerPlace
  readonly #local: LocalNames
  readonly #rules: NameRules
  readonly #log: Log
  readonly #own: OwnClaims
  readonly #stable: StableAddresses
  readonly #ended = new EndedAddresses()
  readonly #peers = new Map<string, PeerLink>()
  readonly #updates = new Reconciler({ clock: systemClock(), intervalMs: NEVER, check: () => this.#update() })
  readonly #writes = new Reconciler({
    clock: systemClock(),
    intervalMs: NEVER,
    restMs: STORE_REST_MS,
    check: async () => this.#store(),
  })
  readonly #events = new EventEmitter().setMaxListeners(0)
  /** `null` once the nodes are known. Nothing is decided or stored before that. */
  #stored: ClaimsByHost | null
  #nodes: readonly NamedNode[] = []
  #ownership: Ownership
  #list: NameList = { version: NO_VERSION, claims: new Map(), owners: new Map() }
  #listData: Buffer | null = null
  /** By label, the targets that the rules have. */
  #applied: ReadonlyMap<string, readonly string[]> = new Map()
  #phase: 'starting' | 'running' | 'stopping' = 'starting'
  /** False until the file or the engine has told them. Peers would take an empty list for the end of this host's names. */
  #knowsOwnNames: boolean
  #isRemoved = false
  #isTaking = false

  constructor(place: NameServerPlace, local: LocalNames, rules: NameRules, log: Log) {
    const { hosts, owners, stableAddresses } = readSharedState()
    this.#place = place
    this.#local = local
    this.#rules = rules
    this.#log = log
    this.#stored = hosts
    this.#knowsOwnNames = hosts.has(place.address)
    this.#own = new OwnClaims(hosts.get(place.address) ?? new Map(), performance.now())
    this.#stable = new StableAddresses(STABLE_RANGES[familyOf(place.address)], stableAddresses)
    this.#ownership = { claimants: new Map(), owners }
  }

  /** True if a name waits for a host that the list of nodes may lose without a change of any lease. */
  get waitsForSilentOwner(): boolean {
    return [...this.#list.owners.values()].some((owner) => this.#peers.get(owner)?.responds === false)
  }

  /** The rules of the last run stay until the peers in use have responded, so that a restart refuses no connection. */
  async start(): Promise<void> {
    await this.#updates.run()
    const isAsked = (label: string) => this.#peers.get(this.#ownership.owners.get(label) ?? '')?.responds !== null
    await this.#until(() => [...this.#stable.byLabel.keys()].every(isAsked), PEER_WAIT_MS)
    this.#phase = 'running'
    await this.#updates.run()
  }

  /** @param withdraws true if no service follows, so that nobody would tell the peers when a container ends */
  async stop(withdraws: boolean): Promise<void> {
    if (withdraws) {
      this.#phase = 'stopping'
      await this.#updates.run()
      await this.#until(() => this.#ended.holds(performance.now()).size === 0, PEER_WAIT_MS)
    }
    for (const peer of this.#peers.values()) peer.stop()
    await Promise.all([this.#updates.stop(), this.#writes.stop()])
    this.#store()
  }

  setNodes(nodes: readonly NamedNode[]): void {
    if (nodes === this.#nodes) return
    this.#nodes = nodes
    const addresses = new Set(nodes.map(({ address }) => address).filter((address) => address !== this.#place.address))
    for (const [address, peer] of this.#peers) {
      if (addresses.has(address)) continue
      peer.stop()
      this.#peers.delete(address)
    }
    for (const address of addresses) if (!this.#peers.has(address)) this.#addPeer(address)
    this.#stored = null
    this.#updates.kick()
  }

  /** @param addresses of the name servers */
  setHostsWithoutRoute(addresses: ReadonlySet<string>): void {
    for (const [address, peer] of this.#peers) peer.setRoute(!addresses.has(address))
  }

  /** Follows the containers. @param labels `undefined` if only their addresses have changed */
  noteContainers(labels?: ReadonlySet<string>): void {
    const nowMs = performance.now()
    if (labels !== undefined) this.#own.set(labels, nowMs)
    // A claim counts from the moment at which the peers can read it.
    this.#publish(nowMs)
    if (labels !== undefined && !this.#knowsOwnNames) {
      this.#knowsOwnNames = true
      this.#askPeers()
    }
    this.#updates.kick()
  }

  setRemoved(isRemoved: boolean): void {
    if (isRemoved === this.#isRemoved) return
    this.#isRemoved = isRemoved
    this.#own.release(performance.now())
    for (const peer of this.#peers.values()) peer.responds = null
    this.#askPeers()
    this.#updates.kick()
  }

  /** Returns the stable address, or the present addresses for a client that cannot use one. */
  lookUp(label: string, isOnThisHost: boolean): Lookup {
    const { owners, claimants } = this.#ownership
    if (this.#phase === 'starting') return { state: 'unowned', addresses: [] }
    if (!owners.has(label)) {
      if (claimants.has(label)) return { state: 'unowned', addresses: [] }
      const isParent = [...claimants.keys()].some((each) => each.endsWith(`.${label}`))
      return { state: isParent ? 'parent' : 'unknown', addresses: [] }
    }
    if (!isOnThisHost || !this.#rules.diverts) return { state: 'ready', addresses: this.#lastAddressesOf(label) }
    const addresses = [this.#stable.assign(label)]
    const targets = this.#applied.get(label)
    if (targets === undefined) this.#updates.kick()
    const isSilent = this.#peers.get(owners.get(label)!)?.responds === false
    return { state: targets !== undefined && (targets.length > 0 || isSilent) ? 'ready' : 'stopped', addresses }
  }

  /** Calls the listener after each update. Returns the function that removes it. */
  onUpdate(listener: () => void): () => void {
    this.#events.on('updated', listener)
    return () => this.#events.off('updated', listener)
  }

  /** Returns the stable address that a name has, or would get now. */
  addressOf(label: string): string {
    return this.#stable.assign(label)
  }

  /** Returns `null` while this host has no list. */
  listFor(address: string, question: ListQuestion): ListResponse | null {
    const peer = this.#peers.get(address)
    if (peer !== undefined) {
      if (question.own !== peer.list.version || peer.responds === false) peer.ask()
      if (this.#ended.noteQuestion(address, question, this.#list.version, performance.now())) this.#updates.kick()
    }
    if (this.#listData === null || !this.#knowsOwnNames) return null
    const data = question.applied === this.#list.version ? null : this.#listData
    return { data, isConfirmed: question.own === peer?.considered }
  }

  report(): ReportedName[] {
    const { claimants, owners } = this.#ownership
    const names = new Map(this.#nodes.map(({ address, name }) => [address, name]))
    const hostAt = (address: string): ReportedHost => ({
      address,
      name: names.get(address) ?? null,
      isThisHost: address === this.#place.address,
      responds: this.#peers.get(address)?.responds !== false,
    })
    return [...new Set([...claimants.keys(), ...this.#stable.byLabel.keys()])].sort().map((label) => {
      const owner = owners.has(label) ? hostAt(owners.get(label)!) : null
      return {
        name: `${label}.${SHARED_DOMAIN}`,
        stableAddress: this.#stable.byLabel.get(label) ?? null,
        owner,
        targets: this.#applied.get(label) ?? (owner?.responds ? this.#lastAddressesOf(label) : []),
        rivals: (claimants.get(label) ?? []).filter((address) => address !== owner?.address).map(hostAt),
      }
    })
  }

  #addPeer(address: string): void {
    const subnet = parseIpPrefix(`${address}/${this.#place.subnets[0]!.split('/')[1]}`)
    if (subnet === null) return
    const peer = new PeerLink(address, subnet, this.#stored?.get(address) ?? new Map(), {
      source: this.#place.address,
      ownVersion: () => this.#list.version,
      awaitsObjection: (link) => this.#own.awaitsObjectionOf(link, performance.now()),
      onAsked: (isChanged) => {
        if (isChanged || this.#isTaking) this.#updates.kick()
      },
    })
    this.#peers.set(address, peer)
    peer.ask()
  }

  #askPeers(): void {
    for (const peer of this.#peers.values()) peer.ask()
  }

  async #update(): Promise<CheckResult> {
    if (this.#stored !== null) return 'in-sync'
    const nowMs = performance.now()
    this.#decideOwners(nowMs)
    this.#writes.kick()
    const { owners, claimants } = this.#ownership
    this.#stable.expire((label) => claimants.has(label))
    const labels = [...this.#stable.byLabel.keys()]
    const watched = new Set(labels.map((label) => owners.get(label)))
    for (const peer of this.#peers.values()) peer.watch(watched.has(peer.address))
    const holds = this.#ended.holds(nowMs)
    const isWritten = this.#phase === 'starting' || (await this.#apply(labels, holds))
    this.#events.emit('updated')
    if (!isWritten) return { retryInMs: PEER_WAIT_MS }
    return this.#isTaking || holds.size > 0 ? { retryInMs: BUSY_MS } : 'in-sync'
  }

  #decideOwners(nowMs: number): void {
    const peers = [...this.#peers.values()]
    for (const { list } of peers.filter(({ responds }) => responds)) this.#learnOwners(list.owners)
    this.#isTaking = !this.#isRemoved && this.#own.takeFreeNames(peers, nowMs)
    this.#publish(nowMs)
    for (const peer of peers) peer.considered = peer.list.version
  }

  /** A peer may know of a name that a silent host has taken while this one was off, or had yet to join. */
  #learnOwners(owners: NameList['owners']): void {
    for (const [label, owner] of owners) {
      if (this.#ownership.owners.has(label)) continue
      const peer = this.#peers.get(owner)
      if (peer?.responds === false) peer.noteHeld(label)
      else if (owner === this.#place.address && !this.#isRemoved) this.#own.resume(label)
    }
  }

  #publish(nowMs: number): void {
    const family = familyOf(this.#place.address)
    const addressesOf = (label: string): string[] =>
      this.#phase === 'stopping'
        ? []
        : this.#local
            .addressesOf(`${label}.${SHARED_DOMAIN}`)
            .filter((address) => familyOf(address) === family)
            .toSorted()
    const claims = this.#own.claims(addressesOf)
    this.#ownership = chooseOwners(this.#claimsByHost(claims), this.#ownership.owners)
    const list = { ...this.#list, claims, owners: contestedOwners(this.#ownership) }
    if (this.#listData !== null && isDeepStrictEqual(list, this.#list)) return
    this.#ended.noteChange(this.#list.claims, claims, nowMs)
    this.#list = { ...list, version: randomBytes(8).toString('hex') }
    this.#listData = formatList(this.#list)
    if (this.#listData.length > MAX_LIST_BYTES) {
      this.#log.warn(
        'names-too-many',
        `peers cannot read the ${claims.size} names of this host: remove stopped containers`,
      )
    }
    this.#askPeers()
  }

  #claimsByHost(own = this.#list.claims): ClaimsByHost {
    const ofPeers = [...this.#peers].map(([address, { list }]) => [address, list.claims] as const)
    return new Map([[this.#place.address, own], ...ofPeers])
  }

  #lastAddressesOf(label: string): readonly string[] {
    const owner = this.#ownership.owners.get(label) ?? ''
    const list = owner === this.#place.address ? this.#list : this.#peers.get(owner)?.list
    return list?.claims.get(label)?.addresses ?? []
  }

  /** Resolves with whether the rules are written. */
  async #apply(labels: readonly string[], holds: ReadonlyMap<string, string[]>): Promise<boolean> {
    const isUsable = (label: string) => this.#peers.get(this.#ownership.owners.get(label) ?? '')?.isTrusted !== false
    const targets = new Map(labels.map((label) => [label, isUsable(label) ? this.#lastAddressesOf(label) : []]))
    const versions = [...this.#peers.values()].map((peer) => [peer, peer.list.version] as const)
    const isWritten = await this.#rules.write({
      translations: [...targets].map(([label, each]) => ({ address: this.#stable.byLabel.get(label)!, targets: each })),
      holds: versions.flatMap(([{ address, subnet }]) =>
        holds.has(address) ? { source: formatPrefix(subnet), addresses: holds.get(address)! } : [],
      ),
    })
    if (!isWritten) return false
    this.#applied = targets
    for (const [peer, version] of versions) peer.noteApplied(version)
    return true
  }

  /** A full disk must not stop the names. The next change tries again. */
  #store(): CheckResult {
    if (this.#listData === null) return 'in-sync'
    const hosts = new Map(this.#claimsByHost())
    if (!this.#knowsOwnNames) hosts.delete(this.#place.address)
    try {
      writeSharedState({
        hosts,
        owners: this.#list.owners,
        stableAddresses: this.#stable.byLabel,
      })
    } catch (error) {
      this.#log.warn('names-shared', `cannot store which host has which name: ${inOneLine(error)}`)
    }
    return 'in-sync'
  }

  /** Resolves when the condition holds after an update, or at the limit. */
  async #until(condition: () => boolean, limitMs: number): Promise<void> {
    if (condition()) return
    const end = new AbortController()
    const limit = setTimeout(() => end.abort(), limitMs)
    while (!end.signal.aborted && !condition()) await once(this.#events, 'updated', end).catch(() => {})
    clearTimeout(limit)
  }
}

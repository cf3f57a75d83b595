// Gives each running container its routes and rules, and holds the lookups that must not overtake them.
import { EventEmitter, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { systemClock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import { orNull } from '../../base/or-null.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../base/reconciler.ts'
import { sanitize } from '../../base/text.ts'
import { attempt } from '../../host/command.ts'
import { loadRuleset } from '../../host/firewall/nftables.ts'
import type { Container } from '../containers.ts'
import type { ContainerEvent } from '../engine-events.ts'
import { addressTest, dnsLabel, type NameServerPlace, sharedLabelsOf } from '../name-plan.ts'
import { BareNames, type Guard, NO_GUARD } from './bare-names.ts'
import { type GuardRecord, namespaceOf, namespacePath, readGuards, writeGuards } from './guard-file.ts'
import { HOME_REMOVAL, type Home, homeRuleset, PODMAN_DOMAIN, routeCommands } from './home-rules.ts'
import { NewcomerGate } from './newcomer-gate.ts'
import { Starts } from './starts.ts'

/** Docker waits 4 s for a response, and the C libraries 5 s. */
const HOLD_MS = 3500
const AT_ONCE = 8

export interface HomeSources {
  readonly addressOf: (label: string) => string
  /** Whether any host has this label. */
  readonly exists: (label: string) => boolean
  /** Causes a reading of the containers. */
  readonly read: () => void
}

interface Settled {
  readonly record: GuardRecord
  /** What has been written; empty if an earlier service did that. */
  readonly routes: string
  readonly ruleset: string
  /** The indexes of the host's ends of its devices. */
  readonly ports: readonly number[]
}

interface Reading {
  readonly containers: readonly Container[]
  /** Includes the outsiders. */
  readonly byId: ReadonlyMap<string, Container>
  readonly beganAtMs: number
  readonly bare: BareNames
  /** By label below any.internal, the processes of its containers; 0 for a stopped one. */
  readonly holders: ReadonlyMap<string, readonly number[]>
}

export class Homes {
  readonly #place: NameServerPlace
  /** In the family of the stable addresses. */
  readonly #isOwnAddress: (address: string) => boolean
  readonly #sources: HomeSources
  readonly #log: Log
  readonly #gate: NewcomerGate
  readonly #starts = new Starts(systemClock())
  readonly #progress = new EventEmitter().setMaxListeners(0)
  /** By process. */
  readonly #settled = new Map<number, Settled>(
    readGuards().map((record) => [record.pid, { record, routes: '', ruleset: '', ports: [] }]),
  )
  /**
   * By process, the names that a container may have asked the engine for, and the ports that were waiting when that ended. The
   * engine resolves a container before it lists it as running, so one of those may yet turn out to be a rival's.
   */
  readonly #exposures = new Map<number, { readonly names: readonly string[]; readonly ports: readonly number[] }>()
  /** Those whose process lacks their address. An event of a container replaces its object. */
  readonly #unreachable = new WeakSet<Container>()
  readonly #checks = new Reconciler({
    clock: systemClock(),
    intervalMs: SAFETY_CHECK_MS,
    retryMs: 1000,
    check: () => this.#check(),
  })
  #hasNft = false
  #canListen = false
  #reading: Reading | null = null
  #eventAtMs = 0

  constructor(place: NameServerPlace, sources: HomeSources, log: Log) {
    this.#place = place
    this.#isOwnAddress = addressTest(place.subnets.slice(0, 1))
    this.#sources = sources
    this.#log = log
    this.#gate = new NewcomerGate(place)
  }

  /** Without this call, as on a kernel that cannot divert a query, containers get only routes. */
  async useNft(): Promise<void> {
    this.#hasNft = true
    const input = 'table inet flannelette-test { chain test { socket wildcard 0; }; }'
    const [check] = await Promise.all([attempt(['nft', '--check', '-f', '-'], { input }), this.#gate.start()])
    this.#canListen = check.exitCode === 0
  }

  stop(): Promise<void> {
    return this.#checks.stop()
  }

  /** True if the gate holds a port back. */
  get hasNewcomer(): boolean {
    return this.#hasNft && this.#gate.isClosed && this.#gate.waitingPorts().length > 0
  }

  noteEvent(event: ContainerEvent | null): void {
    this.#eventAtMs = systemClock().bootMs()
    if (event === null) return
    const known = this.#reading?.byId.get(event.id)
    this.#starts.note(event, known === undefined ? null : sharedLabelsOf(known))
    this.#progress.emit('progress')
  }

  noteContainers(containers: readonly Container[], outsiders: readonly Container[], beganAtMs: number): void {
    const holders = new Map<string, number[]>()
    for (const container of containers) {
      for (const label of sharedLabelsOf(container)) holders.set(label, [...(holders.get(label) ?? []), container.pid])
    }
    const all = [...containers, ...outsiders]
    const byId = new Map(all.map((container) => [container.id, container]))
    this.#reading = { containers, byId, beganAtMs, bare: new BareNames(all, this.#sources.exists), holders }
    this.#checks.kick()
  }

  /** Resolves when a container with this label can listen on it. The client is often unknown, and may be that container. */
  async untilAtHome(label: string, askedAtMs: number): Promise<void> {
    await this.#holdWhile(askedAtMs, () => {
      const pids = this.#canListen ? this.#reading?.holders.get(label) : undefined
      const isAtHome = (pid: number) => this.#settled.has(pid) && namespaceOf(pid) !== null
      if (pids === undefined || (!this.#hasUnreadEvent && pids.every(isAtHome))) return false
      const newPorts = this.#gate.waitingPorts().length
      return newPorts > 0 && this.#starts.mayInclude((each) => each === label, newPorts)
    })
  }

  /** Returns whether the rules of the container with this address divert its queries for the name. */
  isGuarded(name: string, client: string): boolean {
    const bare = withoutPodmanDomain(name)
    if (bare.includes('.')) return false
    return this.#recordsAt(client).some((record) => divertedNames(record).includes(bare))
  }

  /** Resolves with the addresses for a guarded name, or with `null` if the containers are not known yet. */
  async resolveBare(name: string, client: string): Promise<readonly string[] | null> {
    const bare = withoutPodmanDomain(name)
    const findClient = () => {
      const [record] = this.#recordsAt(client)
      return { record, container: this.#reading?.containers.find(({ pid }) => pid === record?.pid) }
    }
    const find = (): string[] | null => {
      const { record, container } = findClient()
      if (container === undefined) return null
      // The rival's own address is in doubt.
      if (!record!.names.includes(bare)) return [this.#sources.addressOf(bare)]
      const found = this.#reading!.bare.resolve(bare, container)
      return found.flatMap(({ pid, addresses }) => (namespaceOf(pid) === null ? [] : addresses))
    }
    const isStarting = (): boolean => {
      const suffix = `.${findClient().container?.project?.toLowerCase()}`
      return this.#starts.mayInclude(
        (label) => label === bare || label.endsWith(suffix),
        this.#gate.waitingPorts().length,
      )
    }
    await this.#holdWhile(systemClock().bootMs(), () => find() === null || (find()!.length === 0 && isStarting()))
    return find()
  }

  #recordsAt(address: string): GuardRecord[] {
    const records = [...this.#settled.values()].map(({ record }) => record)
    return records.filter((record) => record.address === address && namespaceOf(record.pid) !== null)
  }

  get #hasUnreadEvent(): boolean {
    return this.#eventAtMs > (this.#reading?.beganAtMs ?? 0)
  }

  async #holdWhile(askedAtMs: number, isEarly: () => boolean): Promise<void> {
    if (!isEarly()) return
    // Podman's events may be lost.
    if (!this.#hasUnreadEvent) this.#sources.read()
    const signal = AbortSignal.timeout(Math.max(0, Math.ceil(askedAtMs + HOLD_MS - systemClock().bootMs())))
    do await once(this.#progress, 'progress', { signal }).catch(() => {})
    while (!signal.aborted && isEarly())
  }

  async #check(): Promise<CheckResult> {
    const reading = this.#reading
    if (reading === null) {
      // The engine may start at any time.
      if (this.#hasNft) await this.#gate.update(new Set(), 0, true)
      return 'in-sync'
    }
    const listed = new Map([...reading.byId.values()].map((each) => [each.pid, each]))
    for (const pid of this.#settled.keys()) if (!listed.has(pid)) this.#settled.delete(pid)
    const waiting = this.#exposures.size === 0 ? [] : this.#gate.waitingPorts()
    for (const [pid, { ports }] of this.#exposures) {
      if (!ports.some((port) => waiting.includes(port))) this.#exposures.delete(pid)
    }
    const queue = [...listed.values()].filter((container) => container.pid !== 0 && !this.#unreachable.has(container))
    let hasFailed = false
    const work = async (): Promise<void> => {
      for (let container = queue.shift(); container !== undefined; container = queue.shift()) {
        await this.#settle(container, reading.bare).catch((error: unknown) => {
          if (namespaceOf(container!.pid) === null) return
          hasFailed = true
          this.#log.warn('names-home', `cannot write the rules in ${sanitize(container!.name)}: ${inOneLine(error)}`)
        })
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    const settled = [...this.#settled.values()]
    writeGuards(settled.map(({ record }) => record).filter((record) => divertedNames(record).length > 0))
    const hasCompose = reading.containers.some(({ project }) => project !== null)
    if (this.#hasNft) {
      await this.#gate.update(new Set(settled.flatMap(({ ports }) => ports)), reading.beganAtMs, hasCompose)
    }
    this.#starts.forget((id) => namespaceOf(reading.byId.get(id)?.pid ?? 0) !== null)
    this.#progress.emit('progress')
    return hasFailed ? 'retry' : 'in-sync'
  }

  async #settle(container: Container, bare: BareNames): Promise<void> {
    const { pid, addresses } = container
    const [address, namespace] = [addresses.find(this.#isOwnAddress), namespaceOf(pid)]
    if (namespace === null) return
    if (address === undefined) return this.#release(pid, namespace)
    const known = this.#settled.get(pid)?.record
    const isSame = known?.address === address && known.namespace === namespace
    if (!isSame) this.#settled.delete(pid)
    if (!isSame && !hasAddress(pid, address)) return void this.#unreachable.add(container)
    const previous = isSame ? known : NO_GUARD
    const stableAddresses = this.#canListen ? sharedLabelsOf(container).map(this.#sources.addressOf) : []
    const write = (guard: Guard): Promise<void> => {
      const [names, detours] = [divertedNames(guard), bare.detoursOf(container, guard)]
      const home = { place: this.#place, container, address, stableAddresses, names, detours }
      return this.#write(home, { ...guard, pid, namespace, address })
    }
    if (!this.#hasNft) return write(NO_GUARD)
    const exposed = this.#exposures.get(pid)?.names ?? []
    const guard = bare.guardOf(container, previous, exposed)
    const added = guard.names.filter((name) => !previous.names.includes(name))
    const hasAsked = () => added.length > 0 && hasSentDatagram(pid)
    if (!hasAsked()) await write(guard)
    // Its first query may have come just before the rules.
    if (!hasAsked()) return
    const names = [...exposed, ...added]
    await write(bare.guardOf(container, previous, names))
    this.#exposures.set(pid, { names, ports: this.#gate.waitingPorts() })
  }

  /** A container that is disconnected from the network cannot reach the service, so its bare names return to the engine. */
  async #release(pid: number, namespace: string): Promise<void> {
    const hasRules = this.#hasNft && this.#settled.get(pid)?.record.namespace === namespace
    if (hasRules) await loadRuleset(HOME_REMOVAL, { namespace: namespacePath(pid) })
    this.#settled.delete(pid)
  }

  /** The routes come first, because the rules need them. */
  async #write(home: Home, record: GuardRecord): Promise<void> {
    const before = this.#settled.get(record.pid)
    const namespace = namespacePath(record.pid)
    const routes = [...routeCommands(home), 'link show', ''].join('\n')
    const ruleset = this.#hasNft ? homeRuleset(home) : ''
    let ports = before?.ports ?? []
    if (routes !== before?.routes) {
      const family = familyOf(home.address) === 'ipv6' ? ['-6'] : []
      const { stdout } = await attempt(['ip', ...family, '-force', '-batch', '-'], { input: routes, namespace })
      ports = [...stdout.matchAll(/@if(\d+):/g)].map(([, index]) => Number(index))
    }
    // The first diverted query may arrive before nft has exited.
    this.#settled.set(record.pid, { routes: '', ruleset: '', ports: [], ...before, record })
    try {
      if (ruleset !== (before?.ruleset ?? '')) await loadRuleset(ruleset, { namespace })
      this.#settled.set(record.pid, { record, routes, ruleset, ports })
    } catch (error) {
      if (before === undefined) this.#settled.delete(record.pid)
      else this.#settled.set(record.pid, before)
      throw error
    }
  }
}

/** Includes the names of the containers whose addresses are in doubt. */
function divertedNames({ names, doubts }: Guard): string[] {
  return [...new Set([...names, ...doubts.flatMap(({ rival }) => dnsLabel(rival) ?? [])])]
}

function withoutPodmanDomain(name: string): string {
  return name.endsWith(`.${PODMAN_DOMAIN}`) ? name.slice(0, -PODMAN_DOMAIN.length - 1) : name
}

const readOfNamespace = (pid: number, file: string): string =>
  orNull(() => readFileSync(`/proc/${pid}/net/${file}`, 'latin1')) ?? ''

/** False if another process has taken the number, or if the container has its own kernel, as with gVisor. */
function hasAddress(pid: number, address: string): boolean {
  if (familyOf(address) === 'ipv4') return readOfNamespace(pid, 'fib_trie').includes(`|-- ${address}\n`)
  const listed = readOfNamespace(pid, 'if_inet6').match(/^[\da-f]{32}/gm) ?? []
  return listed.some((hex) => formatAddress(parseIpAddress(hex.replace(/.{4}(?!$)/g, '$&:'))!) === address)
}

/** Counts those to Docker's resolver too, which never leave the namespace. */
function hasSentDatagram(pid: number): boolean {
  const counts = [
    /^Udp: \d+ \d+ \d+ (\d+)/m.exec(readOfNamespace(pid, 'snmp')),
    /^Udp6OutDatagrams\s+(\d+)/m.exec(readOfNamespace(pid, 'snmp6')),
  ]
  return counts.some((match) => Number(match?.[1]) > 0)
}

// Keeps the guard routes of a node (guard-routes.ts), and reports when one of them stops packets to peers. A host whose default
// routes all leave by the underlay interface needs none.
import {
  containsAddress,
  formatAddress,
  formatPrefix,
  type Prefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../base/reconciler.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { attempt, hostFailureOf, run } from '../../host/command.ts'
import { batch, type RouteInfo, readLink, showJson } from '../../host/ip.ts'
import { readPolicyRules } from '../../host/routes/policy-rules.ts'
import { LONG_LISTING, listDefaultRoutes, listFirstRoutes } from '../../host/routes/route-listing.ts'
import { isVpn } from '../../host/underlay/attachment.ts'
import { type Guard, planGuards, prefixesOf } from '../../host/underlay/guard-routes.ts'
import {
  guardCommands,
  guardsVpn,
  guardTable,
  NO_GUARDS,
  readGuardRoutes,
  UNBOUND_SOURCE,
  type WantedGuards,
} from '../../host/underlay/guard-table.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { ConditionLog } from '../condition-log.ts'
import type { PolicyRoutingOptions } from './policy-routing.ts'

/** Milliseconds. The interval bounds the back-off. */
const CHECKS = { intervalMs: 60_000, idleMs: SAFETY_CHECK_MS, restMs: 2000, retryMs: 2000 }

export class UnderlayGuard {
  readonly #options: PolicyRoutingOptions
  readonly #table: number
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  readonly #nodeWatch: Watch | undefined
  /** Interface, addresses and peers of the last check; `null` while the host needs no guard. */
  #checkedNode: string | null = null

  /** @param instance the number of this daemon among those of the host */
  constructor(options: PolicyRoutingOptions, instance: number) {
    const { clock, log, watch, changes } = options
    this.#options = options
    this.#table = guardTable(instance)
    this.#conditionLog = new ConditionLog(log)
    this.#loop = new Reconciler({ ...CHECKS, clock, watch, check: () => this.#check() })
    this.#nodeWatch = changes?.watch(() => {
      if (this.#checkedNode !== null && this.#checkedNode !== this.#describeNode()) this.#loop.kick()
    })
  }

  get conditions(): readonly Condition[] {
    return this.#conditionLog.conditions
  }

  /** Checks now. Never rejects. */
  run(): Promise<void> {
    return this.#loop.run()
  }

  /** The guards stay, because a tunnel of the kernel forwards without the daemon. */
  stop(): Promise<void> {
    this.#nodeWatch?.stop()
    return this.#loop.stop()
  }

  /** @throws FlanneletteError `host-command` */
  async remove(): Promise<void> {
    await this.#write(await this.#readGuards(), NO_GUARDS)
  }

  async #check(): Promise<CheckResult> {
    try {
      this.#conditionLog.replace(await this.#sync())
      return 'in-sync'
    } catch (error) {
      // The backend raises the condition of a host on which `ip` cannot be started.
      const level = hostFailureOf(error).failure === 'other' ? 'info' : 'debug'
      this.#options.log[level]('guard-route-failed', `cannot check the guard routes: ${inOneLine(error)}`)
      return 'retry'
    }
  }

  async #sync(): Promise<Condition[]> {
    const present = await this.#readGuards()
    const { node, backend } = this.#options.report()
    if (node === null) return []
    this.#checkedNode = null
    // Packets from an address of a loopback device may leave by any uplink.
    const needsGuards = BACKENDS[node.backend].carrier === 'tunnel' && node.underlayLoopback === undefined
    const addresses = new Set(needsGuards ? node.tunnels.map(({ underlayAddress }) => underlayAddress) : [])
    const planned: Guard[] = []
    for (const address of addresses)
      planned.push(...(await this.#plan(node.underlayInterface, address, prefixesOf(present))))
    const isInVpn = planned.length > 0 && (await this.#isInVpn(node.underlayInterface, present))
    // WireGuard encrypts its packets, so they may take any route.
    const wanted = isInVpn || BACKENDS[node.backend].nextHop !== 'key' ? planned : []
    const sources = [...addresses].map(formatAddress)
    // The socket of the raw driver is not bound.
    if (backend.driver === 'raw') sources.push(UNBOUND_SOURCE)
    await this.#write(present, { prefixes: wanted.map(({ prefix }) => prefix), sources, isVpn: isInVpn })
    for (const { prefix, isRouted } of wanted) {
      if (isRouted || !(await this.#stopsPeer(prefix, [...addresses]))) continue
      return [condition('underlay-unrouted', node.underlayInterface, { prefix: formatPrefix(prefix) })]
    }
    return []
  }

  async #plan(name: string, address: UnderlayAddress, present: readonly Prefix[]): Promise<Guard[]> {
    const family = typeof address === 'number' ? '-4' : '-6'
    const defaults = await listDefaultRoutes(family)
    const guards = present.filter((prefix) => typeof prefix.address === typeof address)
    const hops = defaults.flatMap((route) => route.nexthops ?? [route])
    if (guards.length === 0 && hops.every(({ dev = name }) => dev === name)) return []
    this.#checkedNode = this.#describeNode()
    const link = await readLink(name)
    const routes = link === null ? [] : await readRoutesOf(name, address)
    // The selection by device leaves out a route with several next hops.
    if (hops.some(({ dev }) => dev === name)) routes.push({ dst: 'default' })
    return planGuards({ address, link, routes, guards, peers: this.#peerAddresses() })
  }

  async #isInVpn(name: string, routes: readonly RouteInfo[]): Promise<boolean> {
    const link = await readLink(name)
    if (link !== null) return isVpn(link)
    return isVpn({ ifname: name }) || guardsVpn(this.#table, { routes, rules: await readPolicyRules() })
  }

  /** Asks the kernel, because the operator may have routed the prefix over another interface. */
  async #stopsPeer(prefix: Prefix, sources: readonly UnderlayAddress[]): Promise<boolean> {
    const peer = this.#peerAddresses()?.find((address) => containsAddress(prefix, address))
    const source = sources.find((address) => typeof address === typeof peer)
    if (peer === undefined || source === undefined) return false
    const { exitCode } = await attempt(['ip', 'route', 'get', formatAddress(peer), 'from', formatAddress(source)])
    return exitCode !== 0
  }

  async #readGuards(): Promise<RouteInfo[]> {
    return (await readGuardRoutes()).filter(({ metric }) => metric === this.#table)
  }

  async #write(routes: readonly RouteInfo[], wanted: WantedGuards): Promise<void> {
    if (routes.length === 0 && wanted.prefixes.length === 0) return
    const commands = guardCommands(this.#table, { routes, rules: await readPolicyRules() }, wanted)
    // A line of a batch cannot select the family, which a rule of IPv6 needs.
    if (commands.some((command) => command.startsWith('-6'))) {
      for (const command of commands) await run(['ip', ...command.split(' ')])
    } else {
      await batch('ip', commands)
    }
    for (const command of commands) {
      this.#options.log.info('guard-route', `changed a guard route: ${shellCommand('ip', ...command.split(' '))}`)
    }
  }

  #peerAddresses(): UnderlayAddress[] | null {
    const { generation, peers } = this.#options.report().peers
    if (generation === 0) return null
    return peers
      .flatMap(({ attributes }) => [attributes.publicIp, attributes.publicIpv6])
      .filter((address) => address !== null)
  }

  #describeNode(): string {
    const { node, peers } = this.#options.report()
    const addresses = node?.tunnels.map(({ underlayAddress }) => underlayAddress)
    return `${node?.underlayInterface} ${addresses} ${peers.generation}`
  }
}

/** Returns the routes of an interface in all tables; of very many, only those that cover the address. */
async function readRoutesOf(name: string, address: UnderlayAddress): Promise<RouteInfo[]> {
  const args = [typeof address === 'number' ? '-4' : '-6', 'route', 'show', 'table', 'all', 'dev', name]
  const { routes, isComplete } = await listFirstRoutes(args, {}, LONG_LISTING)
  return isComplete ? routes : showJson<RouteInfo>('ip', [...args, 'match', formatAddress(address)])
}

// Finds and removes entries of flannelette on this host that no running daemon uses: devices by their alias, routes by
// their protocol, rules by their chains and tables.
import type { Prefix } from '../../dataplane/index.ts'
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { firewallRemovals, type Removals } from './firewall/firewall-rules.ts'
import type { FirewallCommand } from './firewall/rules.ts'
import { type AddressInfo, batch, batchEach, type LinkInfo, type RouteInfo, showFamilies, showJson } from './ip.ts'
import { isOurDevice } from './ownership.ts'
import { deleteBlackhole } from './routes/blackhole-route.ts'
import { lostRoutesClause } from './routes/host-routing.ts'
import { liesWithin } from './routes/network-overlap.ts'
import { readPolicyRules } from './routes/policy-rules.ts'
import { deleteRoute, isOurPeerRoute, LAST_RESORT_METRIC, metricOf, ROUTE_PROTOCOL } from './routes/route-entry.ts'
import { isInMainTable, selectRoutes } from './routes/route-selection.ts'
import { deleteUnreachable } from './routes/unreachable-route.ts'
import { guardCommands, guardTable, guardTableOf, NO_GUARDS, readGuardRoutes } from './underlay/guard-table.ts'

export interface StaleEntries extends Removals {
  /** Commands that remove the entries, in this order: rules, routes, devices. */
  readonly commands: readonly FirewallCommand[]
  /** Names of the devices that the commands delete. */
  readonly devices: readonly string[]
  /** Addresses of our devices. */
  readonly addresses: readonly AddressInfo[]
}

/** The entries that running daemons of this host use. */
export interface InUse {
  readonly instances: ReadonlySet<number>
  readonly devices: ReadonlySet<string>
  readonly networks: readonly Prefix[]
}

const NOTHING: InUse = { instances: new Set(), devices: new Set(), networks: [] }

/** Finds stale entries and changes nothing. @throws FlanneletteError `host-command`, `not-permitted` */
export async function findStaleEntries(where: InNamespace = {}, inUse = NOTHING): Promise<StaleEntries> {
  const [rules, links, routes, guards] = await Promise.all([
    firewallRemovals(where, inUse.instances),
    showJson<LinkInfo>('ip', ['address', 'show'], where),
    // Outside the main table, a route with the daemon's protocol is a guard or the operator's copy.
    showFamilies<RouteInfo>(['route', 'show', 'proto', `${ROUTE_PROTOCOL}`], where),
    guardRemovals(where, inUse),
  ])
  const devices = links.filter((link) => isOurDevice(link) && !inUse.devices.has(link.ifname))
  const unused = routes.filter(({ dev = '', dst }) => !inUse.devices.has(dev) && !liesWithin(inUse.networks, dst))
  const removals = [...guards, ...routeRemovals(unused), ...devices.map(({ ifname }) => `link delete dev ${ifname}`)]
  return {
    unlisted: rules.unlisted,
    commands: [...rules.commands, ...removals.map((command) => ({ argv: ['ip', ...command.split(' ')] }))],
    devices: devices.map(({ ifname }) => ifname),
    addresses: devices.flatMap(({ addr_info }) => addr_info ?? []),
  }
}

/** Runs one of the commands. @throws FlanneletteError `host-command`, `not-permitted` */
export async function runRemoval({ argv, input }: FirewallCommand, where: InNamespace = {}): Promise<void> {
  const result = await attempt(argv, { ...where, input })
  // The kernel removes the routes of a device with it; an entry that is already gone is not an error.
  const gone = /No such (process|device|file)|Cannot find device/i.test(result.stderr)
  if (result.exitCode !== 0 && !gone) throw commandFailure(argv, result, where.namespace)
}

/**
 * Removes our devices except these, such as those of an earlier VNI or backend; resolves with their names and
 * `lostRoutesClause`. `inUse` must contain the devices of every daemon of the host, which look the same.
 * @throws FlanneletteError `host-command`
 */
export async function removeStaleDevices(inUse: readonly string[]): Promise<{ name: string; lostRoutes: string }[]> {
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  const stale = links.filter((link) => isOurDevice(link) && !inUse.includes(link.ifname))
  const removed = await Promise.all(
    stale.map(async ({ ifname: name }) => ({ name, lostRoutes: await lostRoutesClause(name) })),
  )
  const commands = stale.map(({ ifname }) => `link delete dev ${ifname}`)
  await batch('ip', commands)
  return removed
}

/**
 * Removes our routes to peers outside of these networks, such as those of an earlier config; resolves with their
 * destinations. `networks` includes those of the other daemons.
 * @throws FlanneletteError `host-command`
 */
export async function removeStaleRoutes(networks: readonly Prefix[]): Promise<string[]> {
  const routes = (await selectRoutes({ proto: ROUTE_PROTOCOL })).filter(isInMainTable)
  const shown = routes.map((route) => ({ ...route, protocol: String(ROUTE_PROTOCOL) }))
  const stale = shown.filter((route) => isOurPeerRoute(route) && !liesWithin(networks, route.dst))
  await batchEach('ip', stale.map(deleteRoute))
  return stale.map(({ dst }) => dst)
}

function routeRemovals(routes: readonly RouteInfo[]): string[] {
  return routes.flatMap((route) => {
    if (route.type === 'unreachable') return route.metric === LAST_RESORT_METRIC ? deleteUnreachable(route.dst) : []
    return route.type === 'blackhole' ? deleteBlackhole(route.dst) : deleteRoute(route)
  })
}

async function guardRemovals(where: InNamespace, { instances }: InUse): Promise<string[]> {
  const [routes, rules] = await Promise.all([readGuardRoutes(where), readPolicyRules(where)])
  const tables = new Set([...routes.map(metricOf), ...rules.flatMap((rule) => guardTableOf(rule) ?? [])])
  for (const instance of instances) tables.delete(guardTable(instance))
  return [...tables].flatMap((table) =>
    guardCommands(table, { routes: routes.filter(({ metric }) => metric === table), rules }, NO_GUARDS),
  )
}

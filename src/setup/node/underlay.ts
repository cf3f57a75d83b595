// The underlay interface of a new node where the default route does not decide: a joining host takes the interface that
// leads to the first host, a restored first host that of the lost one, and a host without a default route its only interface.

import { lookup } from 'node:dns/promises'
import { isIPv4 } from 'node:net'
import { formatAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { silentLog } from '../../base/log.ts'
import type { RunOptions } from '../../config/options.ts'
import { isDockerBridge, isPodmanBridge } from '../../host/engine-bridges.ts'
import { type LinkInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import { DEVICE_ALIAS } from '../../host/routes/route-entry.ts'
import { usableAddresses } from '../../host/underlay/addresses.ts'
import type { LastUnderlay } from '../../host/underlay/attachment.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import { defaultRoutes, hasCarrier, isLoopback } from '../../host/underlay/topology.ts'
import { lastUnderlay, StateDirectory } from '../../model/state/state-directory.ts'
import type { NodeOptions } from '../changes/node-options.ts'

/** Returns the interfaces with a carrier, each with its IPv4 addresses. */
export async function readInterfaces(): Promise<{ name: string; addresses: string[] }[]> {
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  return links
    .filter((link) => hasCarrier(link) && !isLoopback(link) && link.ifalias !== DEVICE_ALIAS)
    .map((link) => ({
      name: link.ifname,
      addresses: usableAddresses(link).flatMap(({ family, local }) => (family === 'inet' ? [local] : [])),
    }))
    .filter(({ addresses }) => addresses.length > 0)
}

/** Resolves with the IPv6 addresses under which other hosts can reach an interface. */
export async function readIpv6Addresses(name: string): Promise<string[]> {
  const links = await showJson<LinkInfo>('ip', ['-6', 'address', 'show', 'dev', name, 'scope', 'global'])
  return links.flatMap(({ addr_info = [] }) => addr_info.flatMap(({ local }) => local ?? []))
}

/** Selects what this host's node would select at a start. @throws as `selectUnderlay` */
export function selectNodeUnderlay(options: RunOptions, families: IpFamily): Promise<UnderlayInterface> {
  const last = readLastUnderlay(options)
  return selectUnderlay(options, {
    families,
    podPrefixes: [],
    previous: last === undefined ? [] : [last.address],
    last,
  })
}

export function readLastUnderlay({ stateDirectory }: RunOptions): LastUnderlay | undefined {
  const persisted = new StateDirectory(stateDirectory, silentLog).readLease()
  return persisted === null ? undefined : lastUnderlay(persisted)
}

export async function preferOnlyInterface(options: NodeOptions): Promise<void> {
  if (options.namesUnderlay || (await showJson('ip', ['-4', 'route', 'show', 'default'])).length > 0) return
  const [only, ...others] = await readInterfaces()
  if (only !== undefined && others.length === 0) options.set({ iface: only.name })
}

/**
 * Without a flag for the interface, the daemon looks for the one that has `--public-ip`. Behind 1:1 NAT there is none, so this
 * names the interface that the node would use without `--public-ip`. Resolves with that name, or `null` if none is needed.
 * @throws FlanneletteError `interface-unsuitable`
 */
export async function nameInterfaceBehindNat(options: NodeOptions): Promise<string | null> {
  const { publicIp, ...others } = options.run
  const namesInterface = others.ifaces.length + others.ifaceRegexes.length > 0 || others.ifaceCanReach !== undefined
  if (publicIp === undefined || namesInterface) return null
  const links = await showJson<LinkInfo>('ip', ['-4', 'address', 'show', 'to', formatAddress(publicIp)])
  if (links.some(({ addr_info = [] }) => addr_info.length > 0)) return null
  const { name } = await selectNodeUnderlay(others, 'ipv4').catch(async (error: unknown) => {
    const [only, ...more] = await readInterfaces()
    if (error instanceof FlanneletteError && only !== undefined && more.length === 0) return only
    throw error
  })
  options.set({ iface: name })
  return name
}

/** Resolves with the interface that has the address, or a route to it other than the default route. */
export async function findInterfaceTo(address: string): Promise<string | undefined> {
  if (!isIPv4(address)) return undefined
  // `ip` fails where there is no route.
  const [route] = await showJson<RouteInfo>('ip', ['route', 'get', 'fibmatch', address]).catch(() => [])
  const routed = route?.dst === 'default' ? undefined : route?.dev
  const name = interfaceWith(address) ?? routed
  return name === undefined || name === 'lo' || isDockerBridge(name) || isPodmanBridge(name) ? undefined : name
}

/** Keeps a store and its node in the network of that address, such as a VPN, where the default route leads to another. */
export async function preferNetworkOf(address: string, options: NodeOptions): Promise<void> {
  if (options.namesUnderlay) return
  const iface = await findInterfaceTo(address)
  const [byDefault] = defaultRoutes(await showJson<RouteInfo>('ip', ['-4', 'route', 'show', 'default']))
  if (iface !== undefined && iface !== byDefault?.dev) options.set({ iface })
}

/**
 * `join` sets `--iface-can-reach`, by which the daemon would pass over a mistaken `--iface`, and start as before.
 * @throws FlanneletteError `interface-unsuitable`
 */
export async function refuseUnusedInterface(iface: string | undefined, options: NodeOptions): Promise<void> {
  if (iface === undefined || options.run.ifaceCanReach === undefined) return
  const { ifaceCanReach, ...others } = options.run
  const request = { families: 'ipv4', sufficient: 'ipv6', podPrefixes: [], previous: [] } as const
  await selectUnderlay({ ...others, ifaces: [iface], ifaceRegexes: [] }, request)
}

/** @param endpoint URL of the store, which has just answered */
export async function preferInterfaceTo(endpoint: string, options: NodeOptions): Promise<void> {
  if (options.namesUnderlay) return
  const server = await lookup(new URL(endpoint).hostname, 4).catch(() => null)
  const routes =
    server === null ? [] : await showJson<RouteInfo>('ip', ['route', 'get', server.address]).catch(() => [])
  // A member of the store reaches it by loopback.
  if (server === null || routes.every(({ type }) => type === 'local')) await preferOnlyInterface(options)
  else options.set({ 'iface-can-reach': server.address })
}

// Chooses the pod network of a new network, and finds what a pod network overlaps on this host.
import { existsSync } from 'node:fs'
import { containsPrefix, formatPrefix, type Prefix, parsePrefix } from '../../../dataplane/index.ts'
import { readRegularFile } from '../../base/own-file.ts'
import { type LinkInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import { parseDestination } from '../../host/routes/network-overlap.ts'
import { setupError } from '../changes/record.ts'

interface UsedPrefix {
  readonly prefix: Prefix
  /** Such as `the route 10.8.0.0/16 dev tun0`. */
  readonly user: string
  /** The interface whose address has this prefix; absent for a route or a server. */
  readonly device?: string
}

/** The second file has the servers behind the stub of systemd-resolved. */
const RESOLVER_FILES = ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf']

/** A shorter prefix is a part of a default route, such as the 0.0.0.0/1 of a VPN client. */
const MIN_ROUTE_LENGTH = 8

const between = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index)

/**
 * flannel's usual network comes first. Left out, because they may be installed later: the networks of Podman (from 10.88),
 * of Kubernetes services (10.96/12), and the first ones of Docker (from 172.17).
 */
const CANDIDATES: readonly string[] = [
  ...[...between(244, 255), ...between(128, 243).reverse()].map((second) => `10.${second}.0.0/16`),
  ...between(24, 31)
    .reverse()
    .map((second) => `172.${second}.0.0/16`),
]

/** Reads the IPv4 addresses, the routes of all tables, and the name servers. */
export async function readUsedPrefixes(): Promise<UsedPrefix[]> {
  const [links, routes] = await Promise.all([
    showJson<LinkInfo>('ip', ['-4', 'address', 'show']),
    showJson<RouteInfo>('ip', ['-4', 'route', 'show', 'table', 'all']),
  ])
  const resolvers = RESOLVER_FILES.filter((path) => existsSync(path)).map((path) => readRegularFile(path))
  return usedPrefixes(links, routes, resolvers.join('\n'))
}

export function usedPrefixes(
  links: readonly LinkInfo[],
  routes: readonly RouteInfo[],
  resolvers: string,
): UsedPrefix[] {
  const used = (text: string, user: string, device?: string): UsedPrefix[] => {
    const prefix = parseDestination(text)
    return prefix === null || prefix.length < MIN_ROUTE_LENGTH
      ? []
      : [{ prefix, user, ...(device !== undefined && { device }) }]
  }
  return [
    // An interface that is down has no routes.
    ...links.flatMap(({ ifname, addr_info = [] }) =>
      addr_info.flatMap(({ local, prefixlen }) =>
        used(`${local}/${prefixlen}`, `the address ${local} of ${ifname}`, ifname),
      ),
    ),
    ...routes.flatMap(({ dst, dev }) => used(dst, `the route ${dst}${dev === undefined ? '' : ` dev ${dev}`}`)),
    ...routes.flatMap(({ gateway = '' }) => used(gateway, `the gateway ${gateway}`)),
    ...[...resolvers.matchAll(/^nameserver\s+([\d.]+)/gm)].flatMap(([, ip = '']) => used(ip, `the name server ${ip}`)),
  ]
}

export function findOverlap(network: Prefix, used: readonly UsedPrefix[]): UsedPrefix | undefined {
  return used.find(({ prefix }) => containsPrefix(prefix, network) || containsPrefix(network, prefix))
}

/** @throws FlanneletteError `setup-failed` if the host uses all candidates */
export function choosePodNetwork(used: readonly UsedPrefix[]): string {
  const free = CANDIDATES.map((text) => parsePrefix(text)!).find((one) => findOverlap(one, used) === undefined)
  if (free !== undefined) return formatPrefix(free)
  const message = 'cannot choose a pod network: this host has routes to all of 10.128.0.0/9 and 172.24.0.0/13'
  throw setupError(message, 'Choose an unused network with --network.')
}

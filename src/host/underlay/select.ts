// Reads what the choice of the underlay depends on from this host, and makes the choice.
import { setTimeout as pause } from 'node:timers/promises'
import { formatAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { placeholder, sh, step } from '../../base/remedy.ts'
import type { UnderlayFamilies } from '../../config/backend-config.ts'
import type { UnderlayOptions } from '../../config/options.ts'
import { type LinkInfo, type NexthopInfo, type RouteInfo, showJson } from '../ip.ts'
import { listDefaultRoutes, listFirstRoutes } from '../routes/route-listing.ts'
import { addressOf, usableAddresses } from './addresses.ts'
import { chooseUnderlay, type UnderlayInterface, type UnderlayRequest } from './choice.ts'
import { isLoopback, type UnderlayFacts } from './topology.ts'

/** Runs `ip -json -details` with these arguments. */
export type ShowIp = <T>(...args: string[]) => Promise<T[]>

/** Longest wait for duplicate address detection of a new IPv6 address (RFC 4862 section 5.4), milliseconds. */
const TENTATIVE_LIMIT_MS = 3000
const TENTATIVE_POLL_MS = 200

/**
 * {@link chooseUnderlay} for this host. Waits for duplicate address detection of the previous address, and of any
 * address while no interface is usable.
 * @throws FlanneletteError `interface-unsuitable`, `host-command`
 */
export async function selectUnderlay(
  options: UnderlayOptions,
  request: UnderlayRequest,
  show: ShowIp = showOnHost,
): Promise<UnderlayInterface> {
  const deadline = performance.now() + TENTATIVE_LIMIT_MS
  for (; ; await pause(TENTATIVE_POLL_MS)) {
    const facts = await readFacts(options, request.families, show)
    const mayWait = request.families !== 'ipv4' && !request.isRunning && performance.now() < deadline
    const awaited = mayWait ? facts.links.flatMap(tentativeAddresses) : []
    if (awaited.some((address) => request.previous.includes(address))) continue
    try {
      const hostAddresses = facts.links.flatMap(usableAddresses).map(addressOf)
      // One family is sufficient only when no address of the other is about to become usable.
      const asked = awaited.length === 0 ? request : { ...request, needsAllFamilies: true }
      return { ...requireUsableName(chooseUnderlay(facts, options, asked), facts), hostAddresses }
    } catch (error) {
      if (awaited.length === 0) throw error
    }
  }
}

/** Avoids a read of a large table. The first two thousand routes show by which interfaces packets leave. */
async function showOnHost<T>(...args: string[]): Promise<T[]> {
  const command = args.join(' ')
  if (command === '-4 route show default') return (await listDefaultRoutes('-4')) as T[]
  if (command.endsWith('route show')) return (await listFirstRoutes(args)).routes as T[]
  return showJson<T>('ip', args)
}

/** Bytes of a name that are not UTF-8 are read as U+FFFD, so no program can be given that name. */
function requireUsableName(chosen: UnderlayInterface, { links }: UnderlayFacts): UnderlayInterface {
  if (!chosen.name.includes('\ufffd')) return chosen
  const index = links.find(({ ifname }) => ifname === chosen.name)?.ifindex
  throw new FlanneletteError(
    'interface-unsuitable',
    `the name of the underlay interface with index ${index} is not UTF-8`,
    {
      remedy: step(
        'Rename the interface. Before Linux 6.2, it must be down for that.',
        sh`ip link set dev ${`if${index}`} name ${placeholder('NAME')}`,
      ),
    },
  )
}

function tentativeAddresses({ addr_info = [] }: LinkInfo) {
  return addr_info.filter(({ tentative, dadfailed }) => tentative === true && dadfailed !== true).map(addressOf)
}

async function readFacts(
  { ifaceCanReach }: UnderlayOptions,
  families: UnderlayFamilies,
  show: ShowIp,
): Promise<UnderlayFacts> {
  const links = await show<LinkInfo>('address', 'show')
  const hasLoopbackAddress = links.some((link) => isLoopback(link) && usableAddresses(link).length > 0)
  // The whole table may be that of the internet: it is read only where nothing else shows how packets leave.
  const readRoutes = async (family: '-4' | '-6') => {
    const defaults = await show<RouteInfo>(family, 'route', 'show', 'default')
    const isEnough = !hasLoopbackAddress || defaults.some(({ type }) => type === 'unicast')
    return isEnough ? defaults : show<RouteInfo>(family, 'route', 'show')
  }
  const [inet, inet6, [routeToReach = null]] = await Promise.all([
    families === 'ipv6' ? [] : readRoutes('-4'),
    families === 'ipv4' ? [] : readRoutes('-6'),
    // `ip` fails where there is no route.
    ifaceCanReach === undefined ? [] : show<RouteInfo>('route', 'get', formatAddress(ifaceCanReach)).catch(() => []),
  ])
  // With net.ipv4.nexthop_compat_mode=0 a route does not list the devices of its nexthop object.
  const hasObjects = [...inet, ...inet6].some(({ nhid }) => nhid !== undefined)
  const nexthops = hasObjects ? await show<NexthopInfo>('nexthop', 'show') : []
  return { links, routes: { inet, inet6 }, nexthops, routeToReach }
}

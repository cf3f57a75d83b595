// Lists routes in bounded memory: a host may have all routes of the internet. A usual table is read whole, by one program. Of
// a larger one, `ip` selects the routes that the caller needs.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { attempt, commandFailure, type InNamespace } from '../command.ts'
import { ipFamilies, parseIpJson, type RouteInfo, showJson, toolCommand } from '../ip.ts'
import { sharedReadings } from '../shared-readings.ts'

/** Characters of JSON: some 2,000 routes. */
const USUAL_LISTING = 256 * 1024
/** Some 30,000 routes, for a caller whose selection may miss a route. */
export const LONG_LISTING = 4 * 1024 * 1024

/** Runs `ip` with these arguments, and stops it after `maxOutput` characters. @throws FlanneletteError `host-command` */
export async function listFirstRoutes(
  args: readonly string[],
  where: InNamespace = {},
  maxOutput = USUAL_LISTING,
): Promise<{ readonly routes: RouteInfo[]; readonly isComplete: boolean }> {
  const argv = toolCommand('ip', ['-json', '-details', ...args], where)
  const result = await sharedReadings.read('routes', `${maxOutput} ${argv}`, where, () => attempt(argv, { maxOutput }))
  const { stdout } = result
  if (stdout.length > maxOutput) {
    // With `-details` a route begins with its type, and no object inside a route does.
    const end = stdout.lastIndexOf(',{"type":', USUAL_LISTING)
    return { routes: end < 0 ? [] : parseIpJson(`${stdout.slice(0, end)}]`), isComplete: false }
  }
  if (result.exitCode !== 0) throw commandFailure(argv, result)
  return { routes: stdout.trim() === '' ? [] : parseIpJson(stdout), isComplete: true }
}

/**
 * Returns at least those routes of the main table that lead into the device, or into a part of the networks.
 * @throws FlanneletteError `host-command`
 */
export async function listOverlayRoutes(
  device: string,
  networks: readonly Prefix[],
  where: InNamespace = {},
): Promise<RouteInfo[]> {
  const lists = ipFamilies().map(async (family) => {
    const { routes, isComplete } = await listFirstRoutes([family, 'route', 'show'], where)
    if (isComplete) return routes
    const show = (...selector: string[]) => showJson<RouteInfo>('ip', [family, 'route', 'show', ...selector], where)
    const ofFamily = networks.filter(({ address }) => (typeof address === 'number' ? '-4' : '-6') === family)
    const inside = (await Promise.all(ofFamily.map((network) => show('root', formatPrefix(network))))).flat()
    const listed = new Set(inside.map(({ dst }) => dst))
    const outside = (await show('dev', device)).filter(({ dst }) => !listed.has(dst))
    // `ip` omits the field by which it selects.
    return [...inside, ...outside.map((route) => ({ ...route, dev: device }))]
  })
  return (await Promise.all(lists)).flat()
}

/** Returns at least those routes of the main table that overlap the network. @throws FlanneletteError `host-command` */
export async function listOverlappingRoutes(network: Prefix, where: InNamespace = {}): Promise<RouteInfo[]> {
  const args = [typeof network.address === 'number' ? '-4' : '-6', 'route', 'show']
  const { routes, isComplete } = await listFirstRoutes(args, where)
  if (isComplete) return routes
  const lists = ['match', 'root'].map((selector) =>
    showJson<RouteInfo>('ip', [...args, selector, formatPrefix(network)], where),
  )
  return (await Promise.all(lists)).flat()
}

/** Returns the default routes of the main table. @throws FlanneletteError `host-command` */
export async function listDefaultRoutes(family: '-4' | '-6'): Promise<RouteInfo[]> {
  if (family === '-6') return showJson<RouteInfo>('ip', [family, 'route', 'show', 'default'])
  // `ip` would read the whole table to select them. The kernel lists IPv4 routes by address, so they come first.
  const { routes } = await listFirstRoutes([family, 'route', 'show'])
  return routes.filter(({ dst }) => dst === 'default')
}

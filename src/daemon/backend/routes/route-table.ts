// An interface to the kernel's routes to peers; implemented with iproute2, and in memory for tests.
import { formatPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { attempt, type InNamespace } from '../../../host/command.ts'
import {
  type BatchFailure,
  batchEach,
  ipFamilies,
  parseIpJson,
  type RouteInfo,
  showJson,
  toolCommand,
} from '../../../host/ip.ts'
import { type HostRouting, readHostRouting } from '../../../host/routes/host-routing.ts'

export interface RouteTable {
  /** Routes of the main table into these networks. @throws FlanneletteError `host-command` */
  read(networks: readonly Prefix[]): Promise<readonly RouteInfo[]>
  /** Routes of all tables, and the rules that may lead packets into the device. @throws FlanneletteError `host-command` */
  readAll(device: string, networks: readonly Prefix[]): Promise<HostRouting>
  /** Runs every command of `ip`, even after a failure. @throws FlanneletteError `host-command` */
  apply(commands: readonly string[]): Promise<readonly BatchFailure[]>
  /**
   * Returns the route by which this kernel sends to each address; addresses without a route are omitted.
   * @throws FlanneletteError `host-command`
   */
  routesTo(addresses: readonly string[]): Promise<ReadonlyMap<string, RouteInfo>>
}

export function routeTable(where: InNamespace = {}): RouteTable {
  const families = ipFamilies()
  return {
    read: async (networks) => {
      const readable = networks.map(formatPrefix).filter((text) => families.includes(ipOptionOf(text)))
      const lists = readable.map((text) => {
        // A host may have all routes of the internet: only routes into these networks are read.
        return showJson<RouteInfo>('ip', [ipOptionOf(text), 'route', 'show', 'root', text], where)
      })
      return (await Promise.all(lists)).flat()
    },
    readAll: (device, networks) => readHostRouting(device, networks, where),
    apply: (commands) => batchEach('ip', commands, where),
    routesTo: async (addresses) => {
      const unique = [...new Set(addresses)]
      if (unique.length === 0) return new Map()
      const input = `${unique.map((address) => `route get ${address}`).join('\n')}\n`
      // The command fails for addresses without a route, and prints a line of JSON for each of the others.
      const { stdout } = await attempt(toolCommand('ip', ['-json', '-force', '-batch', '-'], where), { input })
      const responses = stdout.split('\n').filter((line) => line.startsWith('['))
      const routes = responses.flatMap((line) => parseIpJson<RouteInfo>(line))
      return new Map(routes.map((route) => [route.dst, route]))
    },
  }
}

function ipOptionOf(text: string): '-4' | '-6' {
  return text.includes(':') ? '-6' : '-4'
}

// The routes of a network of Google Compute Engine. They belong to a project, have a name that is unique there, and cannot
// be changed.
import { formatPrefix, type Ipv4Prefix, parseIpv4, parsePrefix } from '../../../../dataplane/index.ts'
import type { JsonObject } from '../../../base/json-object.ts'
import { sanitize } from '../../../base/text.ts'
import { condition } from '../../../model/status/conditions.ts'
import {
  type CloudClient,
  type CloudClientOptions,
  CloudError,
  type CloudRoute,
  type CloudView,
  failedWith,
} from './cloud-client.ts'
import { objectsAt, textAt } from './documents.ts'
import { GceApi } from './gce-api.ts'

/** flannel's priority, which is also the default; a lower number wins. */
const PRIORITY = 1000
const ROUTES_PER_PAGE = 500
/** A network in auto mode takes the subnets of all regions from this range, those of future regions too. */
const AUTO_MODE_RANGE = parsePrefix('10.128.0.0/9')!
const GONE_NEXT_HOP = ['NEXT_HOP_INSTANCE_NOT_FOUND', 'NEXT_HOP_ADDRESS_NOT_ASSIGNED']
const DEAD_NEXT_HOP = [...GONE_NEXT_HOP, 'NEXT_HOP_NOT_RUNNING', 'NEXT_HOP_INSTANCE_NOT_ON_NETWORK']
const INSTANCE_PATH = /^projects\/[\w.:-]+\/zones\/[\w-]+\/instances\/[\w-]+$/
/** Members of a route that name its next hop, beside an instance and an address. */
const OTHER_NEXT_HOPS = ['Gateway', 'Ilb', 'VpnTunnel', 'Peering', 'Network', 'Hub'].map((kind) => `nextHop${kind}`)

export class GceClient implements CloudClient {
  readonly #api: GceApi
  /** The URLs of the instance and its network by their paths: the API asks for the full form. */
  readonly #links = new Map<string, string>()
  /** By network; read once. */
  readonly #reserved = new Map<string, Ipv4Prefix | null>()

  /** @throws FlanneletteError `usage` for wrong variables */
  constructor(options: CloudClientOptions) {
    this.#api = new GceApi(options)
  }

  async read(address: string): Promise<CloudView> {
    const api = this.#api
    const path = await api.instance()
    const instance = await api.call({ method: 'GET', path, permission: 'compute.instances.get' })
    const interfaces = objectsAt(instance, 'networkInterfaces')
    // flannel takes the first interface, whatever the address of the node is.
    const own = interfaces.find(({ networkIP }) => networkIP === address) ?? interfaces[0]
    const network = pathOf(textAt(own, 'network'))
    if (!/^projects\/[\w.:-]+\/global\/networks\/[\w-]+$/.test(network)) {
      throw api.service.failure('it names no network of the instance')
    }
    this.#links.set(network, textAt(own, 'network')).set(path, textAt(instance, 'selfLink') || path)
    const listed = await api.service.allPages(async (token) => {
      const query = { maxResults: String(ROUTES_PER_PAGE), ...(token === null ? {} : { pageToken: token }) }
      const page = await api.call({ method: 'GET', path: routesOf(network), permission: 'compute.routes.list', query })
      return [objectsAt(page, 'items'), textAt(page, 'nextPageToken')]
    })
    return {
      // A route of a Shared VPC belongs to the host project, and reaches an instance of another project by its address.
      target: projectOf(network) === projectOf(path) ? path : sanitize(textAt(own, 'networkIP')),
      ownTable: network,
      tables: [{ id: network, routes: listed.flatMap((route) => routeIn(network, route) ?? []) }],
      obstacle: instance.canIpForward === true ? null : condition('cloud-ip-forward-off', path.split('/').at(-1)!, {}),
      reserved: await this.#reservedIn(network),
    }
  }

  async create(network: string, destination: Ipv4Prefix, target: string): Promise<void> {
    const link = (path: string) => this.#links.get(path) ?? path
    const body = {
      name: routeName(destination),
      destRange: formatPrefix(destination),
      network: link(network),
      ...(parseIpv4(target) === null ? { nextHopInstance: link(target) } : { nextHopIp: target }),
      priority: PRIORITY,
    }
    const call = { method: 'POST', path: routesOf(network), permission: 'compute.routes.create', body } as const
    await this.#api.write(projectOf(network), call)
  }

  async replace(route: CloudRoute, target: string): Promise<void> {
    await this.remove(route)
    await this.create(route.table, route.destination, target)
  }

  async remove({ table, destination }: CloudRoute): Promise<void> {
    const path = `${routesOf(table)}/${routeName(destination)}`
    try {
      await this.#api.write(projectOf(table), { method: 'DELETE', path, permission: 'compute.routes.delete' })
    } catch (error) {
      if (!(error instanceof CloudError && error.isOutdated)) throw error
    }
  }

  async addressesOf(target: string): Promise<readonly string[]> {
    if (parseIpv4(target) !== null) return [target]
    if (!INSTANCE_PATH.test(target)) return []
    try {
      const call = { method: 'GET', path: target, permission: 'compute.instances.get', mayBeGone: true } as const
      return objectsAt(await this.#api.call(call), 'networkInterfaces').flatMap(addressesOfInterface)
    } catch (error) {
      if (error instanceof CloudError && error.isOutdated) return []
      throw error
    }
  }

  removalCommand({ table, destination }: CloudRoute): readonly string[] {
    return ['gcloud', 'compute', 'routes', 'delete', routeName(destination), '--project', projectOf(table), '--quiet']
  }

  /** The answer serves only a notice, so no failure of this call stops the routes. */
  async #reservedIn(network: string): Promise<Ipv4Prefix | null> {
    if (this.#reserved.has(network)) return this.#reserved.get(network) ?? null
    try {
      const found = await this.#api.call({ method: 'GET', path: network, permission: 'compute.networks.get' })
      this.#reserved.set(network, found.autoCreateSubnetworks === true ? AUTO_MODE_RANGE : null)
    } catch (error) {
      if (failedWith(error, 'cloud-permission-missing')) this.#reserved.set(network, null)
    }
    return this.#reserved.get(network) ?? null
  }
}

/** Its private address, and the public ones that the cloud translates to it. */
function addressesOfInterface(element: JsonObject): string[] {
  return [textAt(element, 'networkIP'), ...objectsAt(element, 'accessConfigs').map((access) => textAt(access, 'natIP'))]
}

/** `flannel-10-5-3-0-24`, as flannel names it. */
function routeName(destination: Ipv4Prefix): string {
  return `flannel-${formatPrefix(destination).replace(/[./]/g, '-')}`
}

/** `projects/P/…` of a full or partial URL. */
function pathOf(link: string): string {
  return sanitize(link.slice(Math.max(0, link.indexOf('projects/'))), 300)
}

function projectOf(path: string): string {
  return path.split('/')[1] ?? ''
}

function routesOf(network: string): string {
  return `projects/${projectOf(network)}/global/routes`
}

/** Returns `null` for a route of another network, unless it holds a name that a node of this one may need. */
function routeIn(network: string, route: JsonObject): CloudRoute | null {
  const destination = parsePrefix(textAt(route, 'destRange'))
  if (destination === null) return null
  const name = sanitize(textAt(route, 'name'))
  const hasFlannelName = name === routeName(destination)
  const table = pathOf(textAt(route, 'network'))
  if (table !== network && !hasFlannelName) return null
  const instance = pathOf(textAt(route, 'nextHopInstance') || textAt(route, 'nextHopIp'))
  const other = OTHER_NEXT_HOPS.map((member) => pathOf(textAt(route, member))).find((one) => one !== '')
  const warnings = objectsAt(route, 'warnings').map((warning) => textAt(warning, 'code'))
  return {
    table,
    destination,
    name,
    target: instance || (other ?? 'another kind of next hop'),
    isNodeRoute: table === network && hasFlannelName && instance !== '',
    isDead: warnings.some((code) => DEAD_NEXT_HOP.includes(code)),
    isOrphaned: warnings.some((code) => GONE_NEXT_HOP.includes(code)),
    yields: !hasFlannelName && Number(route.priority) > PRIORITY,
  }
}

// The routes of a network of Google Compute Engine. They belong to a project, have a name that is unique there, and cannot
// be changed.
import { createHash } from 'node:crypto'
import { formatPrefix, type Ipv4Prefix, parseIpv4, parsePrefix } from '../../../../dataplane/index.ts'
import type { JsonObject } from '../../../base/json-object.ts'
import { sanitize } from '../../../base/text.ts'
import { condition } from '../../../model/status/conditions.ts'
import {
  type CloudClient,
  type CloudClientOptions,
  type CloudRoute,
  type CloudView,
  failedWith,
  unlessGone,
} from './cloud-client.ts'
import { objectsAt, textAt, textsAt } from './documents.ts'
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
const OTHER_NEXT_HOPS = ['Gateway', 'Ilb', 'VpnTunnel', 'Peering', 'Network', 'Hub', 'InterconnectAttachment'].map(
  (kind) => `nextHop${kind}`,
)

export class GceClient implements CloudClient {
  readonly #api: GceApi
  /** The URLs of the instance and its network by their paths: the API asks for the full form. */
  readonly #links = new Map<string, string>()
  /** By network; read once. */
  readonly #reserved = new Map<string, Ipv4Prefix | null>()
  /** Names in the last listing that no route of a node of this network has. */
  #takenNames = new Set<string>()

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
    const listed = await api.service.allPages(async (token, listing) => {
      const query = { maxResults: String(ROUTES_PER_PAGE), ...(token === null ? {} : { pageToken: token }) }
      const permission = 'compute.routes.list'
      const page = await api.call({ method: 'GET', path: routesOf(network), permission, query, listing })
      return [objectsAt(page, 'items'), textAt(page, 'nextPageToken')]
    })
    const tags = textsAt(instance, 'tags', 'items')
    const routes = listed.flatMap((route) => routeIn(network, tags, route) ?? [])
    this.#takenNames = new Set(listed.map((route) => textAt(route, 'name')))
    for (const { isNodeRoute, name } of routes) {
      if (isNodeRoute && name !== null) this.#takenNames.delete(name)
    }
    return {
      // A route of a Shared VPC belongs to the host project, and reaches an instance of another project by its address.
      target: projectOf(network) === projectOf(path) ? path : sanitize(textAt(own, 'networkIP')),
      ownTable: network,
      tables: [{ id: network, routes }],
      blocker: instance.canIpForward === true ? null : condition('cloud-ip-forward-off', path.split('/').at(-1)!, {}),
      reserved: await this.#reservedIn(network),
    }
  }

  async create(network: string, destination: Ipv4Prefix, target: string): Promise<void> {
    const link = (path: string) => this.#links.get(path) ?? path
    const name = flannelName(destination)
    const body = {
      name: this.#takenNames.has(name) ? nameWithNetwork(destination, network) : name,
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

  async remove({ table, name }: CloudRoute): Promise<void> {
    const path = `${routesOf(table)}/${name}`
    await unlessGone(this.#api.write(projectOf(table), { method: 'DELETE', path, permission: 'compute.routes.delete' }))
  }

  async addressesOf(target: string): Promise<readonly string[]> {
    if (parseIpv4(target) !== null) return [target]
    if (!INSTANCE_PATH.test(target)) return []
    const call = { method: 'GET', path: target, permission: 'compute.instances.get', mayBeGone: true } as const
    const instance = await unlessGone(this.#api.call(call))
    return objectsAt(instance, 'networkInterfaces').flatMap(addressesOfInterface)
  }

  removalCommand({ table, name }: CloudRoute): readonly string[] {
    return ['gcloud', 'compute', 'routes', 'delete', name ?? '', '--project', projectOf(table), '--quiet']
  }

  /** The response serves only a notice, so no failure of this call stops the routes. */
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
function flannelName(destination: Ipv4Prefix): string {
  return `flannel-${formatPrefix(destination).replace(/[./]/g, '-')}`
}

/** `flannel-10-5-3-0-24-1a2b3c4d`, for a project in which another route has flannel's name, as one of another network does. */
function nameWithNetwork(destination: Ipv4Prefix, network: string): string {
  return `${flannelName(destination)}-${createHash('sha256').update(network).digest('hex').slice(0, 8)}`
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

/**
 * Returns `null` for a route of another network, or to IPv6.
 * @param ownTags the network tags of this instance
 */
function routeIn(network: string, ownTags: readonly string[], route: JsonObject): CloudRoute | null {
  const destination = parsePrefix(textAt(route, 'destRange'))
  if (destination === null || pathOf(textAt(route, 'network')) !== network) return null
  const name = sanitize(textAt(route, 'name'))
  const hasNodeName = name === flannelName(destination) || name === nameWithNetwork(destination, network)
  // A route with tags is for the instances that have one of them. Nodes write none.
  const tags = textsAt(route, 'tags')
  const isForInstance = tags.length === 0 || tags.some((tag) => ownTags.includes(tag))
  const instance = pathOf(textAt(route, 'nextHopInstance') || textAt(route, 'nextHopIp'))
  const other = OTHER_NEXT_HOPS.map((member) => pathOf(textAt(route, member))).find((path) => path !== '')
  const warnings = objectsAt(route, 'warnings').map((warning) => textAt(warning, 'code'))
  return {
    table: network,
    destination,
    name,
    target: instance || (other ?? 'another kind of next hop'),
    isNodeRoute: hasNodeName && tags.length === 0 && instance !== '',
    applies: isForInstance && ['', 'ACTIVE'].includes(textAt(route, 'routeStatus')),
    isDead: warnings.some((code) => DEAD_NEXT_HOP.includes(code)),
    isOrphaned: warnings.some((code) => GONE_NEXT_HOP.includes(code)),
    yields: Number(route.priority) > PRIORITY,
  }
}

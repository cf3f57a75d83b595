// The network of a lab's cloud as data: instances, route tables, and the route that a packet takes. The APIs of both
// clouds, the router and `why` read this one model.

import {
  containsAddress,
  containsPrefix,
  type Ipv4Prefix,
  parseIpv4,
  parsePrefix,
} from '../../../../dataplane/index.ts'
import type { CloudType } from '../../../config/backend-rows.ts'
import { type HostPlan, routedLinks } from '../plan.ts'

export interface VpcInstance {
  /** `host1` */
  readonly host: string
  readonly address: string
  /** Index of its VPC subnet in `routedLinks()`. */
  readonly link: number
  /** False while the cloud passes only packets of its own address: the source/destination check, or no `canIpForward`. */
  readonly mayForward: boolean
}

export interface VpcRoute {
  readonly table: string
  /** An IPv4 prefix without host bits. */
  readonly destination: string
  /** A host, {@link GATEWAY_TARGET} or {@link DELETED_TARGET}. */
  readonly target: string
  /** Present in GCE only. */
  readonly name?: string
  /** Present in GCE only, where it chooses among routes with one destination: the lowest number wins. */
  readonly priority?: number
  readonly description?: string
}

export interface Vpc {
  readonly provider: CloudType
  readonly instances: readonly VpcInstance[]
  /** The route table of each link; the first is the main table. */
  readonly linkTables: readonly string[]
  readonly routes: readonly VpcRoute[]
}

/** The internet gateway. Nothing lies behind it. */
export const GATEWAY_TARGET = 'gateway'
/** An instance that no longer exists. */
export const DELETED_TARGET = 'deleted'
/** Holds both links of a lab. No route may lead a part of it elsewhere. */
export const VPC_RANGE = '192.168.56.0/23'
/** The default quota of a table in AWS. */
export const MAX_VPC_ROUTES = 500
export const DEFAULT_ROUTE_PRIORITY = 1000

interface Provider {
  /** True if the network has one table, whose routes have names and priorities. Otherwise each link has a table. */
  readonly namesRoutes: boolean
  /** True if the operator allows forwarding when creating an instance. Otherwise the daemon does. */
  readonly forwardsAtFirst: boolean
  /** The setting that keeps an instance from forwarding, in the words of its cloud. */
  readonly whyNotForwarding: string
}

export const PROVIDERS: Readonly<Record<CloudType, Provider>> = {
  'aws-vpc': { namesRoutes: false, forwardsAtFirst: false, whyNotForwarding: 'the source/destination check is on' },
  gce: { namesRoutes: true, forwardsAtFirst: true, whyNotForwarding: 'canIpForward is false' },
}

/** A network as it is before any daemon runs. In AWS a second link with hosts has a second table, as zones often have. */
export function initialVpc(
  provider: CloudType,
  hosts: readonly Pick<HostPlan, 'name' | 'underlayAddress' | 'router'>[],
): Vpc {
  const links = routedLinks()
  const instances = hosts.map(({ name, underlayAddress, router }) => ({
    host: name,
    address: underlayAddress,
    link: links.findIndex((link) => link.router === router),
    mayForward: PROVIDERS[provider].forwardsAtFirst,
  }))
  const awsTable = (link: number) => `rtb-0000000${instances.some((instance) => instance.link === link) ? link + 1 : 1}`
  const linkTables = links.map((_, link) => (PROVIDERS[provider].namesRoutes ? 'lab' : awsTable(link)))
  const named = PROVIDERS[provider].namesRoutes ? { name: 'default-route', priority: DEFAULT_ROUTE_PRIORITY } : {}
  const toGateway = { destination: '0.0.0.0/0', target: GATEWAY_TARGET, ...named }
  return { provider, instances, linkTables, routes: [...new Set(linkTables)].map((table) => ({ table, ...toGateway })) }
}

export function vpcTables({ linkTables }: Vpc): string[] {
  return [...new Set(linkTables)]
}

export function vpcInstanceOf({ instances }: Vpc, host: string): VpcInstance | undefined {
  return instances.find((instance) => instance.host === host)
}

export function isInsideVpc(prefix: Ipv4Prefix): boolean {
  return containsPrefix(parsePrefix(VPC_RANGE)!, prefix)
}

/** The routes of a table in the order in which they win: longest prefix first, then by priority. */
export function rankedRoutes(vpc: Vpc, table: string): VpcRoute[] {
  const lengthOf = ({ destination }: VpcRoute) => parsePrefix(destination)!.length
  return vpc.routes
    .filter((route) => route.table === table)
    .sort((a, b) => lengthOf(b) - lengthOf(a) || (a.priority ?? 0) - (b.priority ?? 0))
}

export function vpcRouteTo(vpc: Vpc, table: string, address: string): VpcRoute | undefined {
  const number = parseIpv4(address)!
  return rankedRoutes(vpc, table).find(({ destination }) => containsAddress(parsePrefix(destination)!, number))
}

export function withForwarding(vpc: Vpc, host: string, mayForward: boolean): Vpc {
  const instances = vpc.instances.map((instance) => (instance.host === host ? { ...instance, mayForward } : instance))
  return { ...vpc, instances }
}

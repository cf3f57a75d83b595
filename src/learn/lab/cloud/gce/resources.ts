// The lab's network as Compute Engine describes it: names, links, and the resources of its API v1.
import { DELETED_TARGET, GATEWAY_TARGET, type Vpc, type VpcInstance, type VpcRoute, vpcInstanceOf } from '../vpc.ts'

export const GCE_PROJECT = 'flannelette-lab'
export const GCE_PROJECT_NUMBER = '123456789012'
export const GCE_NETWORK = 'lab'
/** Links are names: they have this host whatever endpoint the caller uses, and nothing connects to it. */
const PROJECT_LINK = `https://www.googleapis.com/compute/v1/projects/${GCE_PROJECT}`

/** Returns the link of a path below the project, such as `global/routes/NAME`. */
export function gceLink(path: string): string {
  return `${PROJECT_LINK}/${path}`
}

/** Returns the path below the project of a full or partial link. */
export function gcePath(link: string): string {
  const project = `(?:${GCE_PROJECT}|${GCE_PROJECT_NUMBER})`
  return link.replace(new RegExp(`^(?:https://[a-z]+\\.googleapis\\.com/compute/v1/)?projects/${project}/`), '')
}

export function gceZoneOf({ link }: Pick<VpcInstance, 'link'>): string {
  return `lab-local1-${'ab'[link]}`
}

export function gceInstancePath(instance: Pick<VpcInstance, 'host' | 'link'>): string {
  return `zones/${gceZoneOf(instance)}/instances/${instance.host}`
}

export const GCE_NETWORK_PATH = `global/networks/${GCE_NETWORK}`

export function networkResource() {
  const selfLink = gceLink(GCE_NETWORK_PATH)
  return { kind: 'compute#network', name: GCE_NETWORK, selfLink, autoCreateSubnetworks: false, mtu: 1500 }
}

export function instanceResource(instance: VpcInstance) {
  return {
    kind: 'compute#instance',
    name: instance.host,
    selfLink: gceLink(gceInstancePath(instance)),
    zone: gceLink(`zones/${gceZoneOf(instance)}`),
    status: 'RUNNING',
    canIpForward: instance.mayForward,
    networkInterfaces: [{ name: 'nic0', network: gceLink(GCE_NETWORK_PATH), networkIP: instance.address }],
  }
}

export function routeResource(vpc: Vpc, { name, description, destination, target, priority }: VpcRoute) {
  const instance = vpcInstanceOf(vpc, target)
  const nextHopInstance = gceLink(gceInstancePath(instance ?? { host: DELETED_TARGET, link: 0 }))
  const warning = (code: string, predicate: string) => ({
    warnings: [{ code, message: `Next hop instance '${nextHopInstance}' ${predicate}.` }],
  })
  const toGateway = { nextHopGateway: gceLink('global/gateways/default-internet-gateway') }
  return {
    kind: 'compute#route',
    name,
    description: description ?? '',
    selfLink: gceLink(`global/routes/${name}`),
    network: gceLink(GCE_NETWORK_PATH),
    destRange: destination,
    priority,
    ...(target === GATEWAY_TARGET ? toGateway : { nextHopInstance }),
    ...(target === DELETED_TARGET ? warning('NEXT_HOP_INSTANCE_NOT_FOUND', 'does not exist') : {}),
    ...(instance?.mayForward === false ? warning('NEXT_HOP_CANNOT_IP_FORWARD', 'cannot forward IP packets') : {}),
  }
}

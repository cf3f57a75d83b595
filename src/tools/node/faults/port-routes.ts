// Routes that leave by the veth of a pod, whose bridge takes all responses to ARP. A network manager such as ConnMan or dhcpcd
// takes the veth for an uplink, gets no lease on it, and adds a link-local address with a default route.
import { memoizeByObject } from '../../../base/memoize.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { type HostFault, removalRemedy } from '../../../host/faults/fault.ts'
import type { LinkInfo, RouteInfo } from '../../../host/ip.ts'
import { globalAddresses } from '../../../host/links.ts'
import { describeRoute } from '../../../host/routes/route-entry.ts'
import type { HostSnapshot } from '../../../host/snapshot.ts'
import { defaultRoutes } from '../../../host/underlay/topology.ts'
import { IGNORE_VETHS } from './network-managers.ts'

/** Each route of the host is compared with these. */
const portsByName = memoizeByObject(
  (podPorts: HostSnapshot['podPorts']) =>
    new Map<string | undefined, LinkInfo>(podPorts.map(({ port }) => [port.ifname, port])),
)

/** Returns `null` for any other route. The kernel gives each port a route to fe80::/64. */
export function portRouteFault({ podPorts }: Pick<HostSnapshot, 'podPorts'>, route: RouteInfo): HostFault | null {
  const { dst, dev, table } = route
  const port = portsByName(podPorts).get(dev)
  if (port?.linkinfo?.info_slave_kind !== 'bridge' || dst === 'fe80::/64') return null
  const { ifname: device, master } = port
  const cause = `the route "${describeRoute(route)}" leaves by ${device}, which is a port of the bridge ${master}`
  if (globalAddresses(port).length === 0) {
    const remedy = removalRemedy('route', sh`ip route delete ${dst} dev ${device} ${table ? ['table', table] : []}`)
    return { device, cause, remedy }
  }
  const flush = step(
    `If the route is still there, remove the addresses of ${device}.`,
    sh`ip address flush dev ${device} scope global`,
  )
  return { device, cause, remedy: steps(IGNORE_VETHS, flush) }
}

/** Checks the main table. Hardly any packet uses the route to link-local addresses, and none a default route behind the first. */
export function portRouteFaults(host: Pick<HostSnapshot, 'podPorts' | 'routes'>): (HostFault & { isUsed: boolean })[] {
  return [host.routes.ipv4, host.routes.ipv6].flatMap((routes) => {
    const [firstDefault] = defaultRoutes(routes)
    const others = routes.filter((route) => route !== firstDefault)
    return (firstDefault ? [firstDefault, ...others] : others).flatMap((route) => {
      const fault = portRouteFault(host, route)
      const isUsed = route === firstDefault || !['default', '169.254.0.0/16'].includes(route.dst)
      return fault === null ? [] : { ...fault, isUsed }
    })
  })
}

// The interfaces that depend on IPv6 router advertisements. With forwarding on, the kernel ignores those unless accept_ra
// is 2 (ip-sysctl.rst): it deletes their default routes at once, and their addresses expire.
import type { LinkInfo, RouteInfo } from './ip.ts'

export interface AdvertisedInterface {
  readonly name: string
  /** `route default`, or `address 2001:db8::5`. */
  readonly what: string
  /** Its remaining lifetime. */
  readonly seconds: number | undefined
}

/** Returns the interfaces that have a route or an address from an advertisement. */
export function advertisedInterfaces(
  links: readonly LinkInfo[],
  ipv6Routes: readonly RouteInfo[],
): AdvertisedInterface[] {
  const advertised = ipv6Routes.filter(({ protocol }) => protocol === 'ra')
  return links.flatMap(({ ifname: name, addr_info = [] }) => {
    const route = advertised.find(({ dev }) => dev === name)
    if (route !== undefined) return [{ name, what: `route ${route.dst}`, seconds: route.expires }]
    const slaac = addr_info.find(({ mngtmpaddr, dynamic }) => mngtmpaddr === true && dynamic === true)
    return slaac === undefined ? [] : [{ name, what: `address ${slaac.local}`, seconds: slaac.valid_life_time }]
  })
}

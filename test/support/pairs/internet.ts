// The underlay of the test of all pairs: an internet with a name server, and sites that each have their own link to it.
import { execIn, ownNamespace } from '../host/own-namespace.ts'
import { GATEWAY, OUTSIDE_SERVER, serveIn } from '../package/container-host.ts'

const FORWARD = 'echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding'
/** The public IPv4 networks of the sites. On one shared link, a rule for "the local network" would admit every site. */
const PUBLIC_PREFIXES = ['198.51.100', '203.0.113', '198.18.0']

/** A home router also refuses IPv6 connections from outside. */
const HOME_RULES = `
table inet router {
  chain translate { type nat hook postrouting priority srcnat; meta nfproto ipv4 oifname eth0 masquerade; }
  chain guard { type filter hook forward priority filter; iifname eth0 ct state new drop; }
}`

/** As in most clouds, the server cannot reach its own public address. */
const cloudRules = (publicAddress: string, privateAddress: string): string => `
table ip router {
  chain inbound { type nat hook prerouting priority dstnat; iifname eth0 ip daddr ${publicAddress} dnat to ${privateAddress}; }
  chain outbound { type nat hook postrouting priority srcnat; oifname eth0 snat to ${publicAddress}; }
}`

function runIn(namespace: string, ...lines: string[]): void {
  execIn(namespace, 'sh', '-ec', lines.join('\n'))
}

/** A bridge in the namespace of its router, which has the address 1. */
class Link {
  readonly router: string
  readonly bridge: string
  readonly #ipv4: string
  /** `null` without IPv6. */
  readonly #ipv6: string | null

  constructor(router: string, bridge: string, ipv4: string, ipv6: string | null) {
    this.router = router
    this.bridge = bridge
    this.#ipv4 = ipv4
    this.#ipv6 = ipv6
    runIn(
      router,
      FORWARD,
      `ip link add ${bridge} up address 02:00:00:00:01:01 type bridge`,
      ...this.#addresses(1, bridge),
    )
  }

  addressOf(number: number): string {
    return `${this.#ipv4}.${number}`
  }

  ipv6AddressOf(number: number): string | null {
    return this.#ipv6 === null ? null : `${this.#ipv6}::${number}`
  }

  /** Returns a new namespace with this number on the link, which replaces the last one. */
  connect(number: number): string {
    const namespace = ownNamespace()
    const port = `${this.bridge}-${number}`
    runIn(
      this.router,
      `ip link delete ${port} 2>/dev/null || true`,
      `ip link add ${port} master ${this.bridge} up type veth peer name eth0 address 02:00:00:00:00:${number} netns ${namespace}`,
    )
    const routers = [this.addressOf(1), ...(this.#ipv6 === null ? [] : [`${this.#ipv6}::1`])]
    runIn(
      namespace,
      'echo 0 >/proc/sys/net/ipv4/ip_forward',
      'ip link set eth0 up',
      ...this.#addresses(number, 'eth0'),
      ...routers.map((router) => `ip route add default via ${router}`),
    )
    return namespace
  }

  #addresses(number: number, device: string): string[] {
    const ipv6 = this.#ipv6 === null ? [] : [`${this.#ipv6}::${number}/64 nodad`]
    return [`${this.addressOf(number)}/24`, ...ipv6].map((address) => `ip address add ${address} dev ${device}`)
  }
}

/** Where a host is plugged in. */
export interface Outlet {
  /** The namespace of the router, from which the tests act as a neighbour of the host. */
  readonly neighbour: string
  /** The router's device on the host's link. */
  readonly routerDevice: string
  readonly address: string
  readonly ipv6Address: string | null
  /** Differs from `address` behind 1:1 NAT. */
  readonly publicAddress: string
  /** Returns the namespace for the next boot. */
  readonly connect: () => string
  /** Returns the namespace of a new machine on the same link. */
  readonly connectStranger: () => string
}

function outletOn(link: Link, number: number): Outlet {
  const address = link.addressOf(number)
  return {
    neighbour: link.router,
    routerDevice: link.bridge,
    address,
    ipv6Address: link.ipv6AddressOf(number),
    publicAddress: address,
    connect: () => link.connect(number),
    connectStranger: () => link.connect(number + 50),
  }
}

export class Internet {
  readonly namespace = ownNamespace()
  readonly #hasIpv6: boolean
  #sites = 0

  constructor(hasIpv6: boolean) {
    this.#hasIpv6 = hasIpv6
    runIn(this.namespace, `ip address add ${GATEWAY}/32 dev lo`)
    serveIn(this.namespace, ...OUTSIDE_SERVER, GATEWAY)
  }

  /** Adds a server that has its public address on its interface. */
  addServer(): Outlet {
    return outletOn(this.#addUplink(), 10)
  }

  /** Adds a server behind 1:1 NAT. */
  addCloudServer(): Outlet {
    const { uplink, lan } = this.#addRoutedSite('172.31.0')
    const publicAddress = uplink.addressOf(10)
    execIn(lan.router, 'nft', cloudRules(publicAddress, lan.addressOf(10)))
    return { ...outletOn(lan, 10), publicAddress }
  }

  /** Adds a home behind a router that masquerades, and returns two outlets on its LAN. All homes use the same addresses. */
  addHome(): [Outlet, Outlet] {
    const { lan } = this.#addRoutedSite('192.168.1')
    execIn(lan.router, 'nft', HOME_RULES)
    return [outletOn(lan, 10), outletOn(lan, 11)]
  }

  #addUplink(): Link {
    const site = ++this.#sites
    const ipv6 = this.#hasIpv6 ? `2001:db8:${site}` : null
    return new Link(this.namespace, `site${site}`, PUBLIC_PREFIXES[site - 1]!, ipv6)
  }

  #addRoutedSite(ipv4: string): { uplink: Link; lan: Link } {
    const uplink = this.#addUplink()
    const ipv6 = this.#hasIpv6 ? `2001:db8:${this.#sites}:1` : null
    if (ipv6 !== null) runIn(this.namespace, `ip route add ${ipv6}::/64 via 2001:db8:${this.#sites}::10`)
    return { uplink, lan: new Link(uplink.connect(10), 'lan', ipv4, ipv6) }
  }
}

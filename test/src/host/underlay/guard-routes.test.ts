// Which prefixes get a guard route, for the routes that VPNs and ordinary interfaces have.
import { expect, test } from 'vitest'
import { formatPrefix } from '../../../../dataplane/index.ts'
import { parseDestination } from '../../../../src/host/routes/network-overlap.ts'
import { planGuards } from '../../../../src/host/underlay/guard-routes.ts'

interface Host {
  readonly local?: string
  readonly prefixlen?: number
  readonly noprefixroute?: boolean
  readonly kind?: string
  readonly table?: string
  readonly routes?: readonly string[]
  readonly guards?: readonly string[]
  readonly peers?: readonly string[] | null
}

function guardsOf(host: Host): string[] {
  const { local = '10.8.0.2', prefixlen = 32, noprefixroute = false, kind = 'tun', table = 'main' } = host
  const { routes = [], guards = [], peers = ['10.8.0.1'] } = host
  const info = {
    family: local.includes(':') ? 'inet6' : 'inet',
    local,
    prefixlen,
    noprefixroute,
    scope: 'global',
  } as const
  const planned = planGuards({
    address: parseDestination(local)!.address,
    link: { ifindex: 3, ifname: 'link0', flags: ['UP'], mtu: 1420, linkinfo: { info_kind: kind }, addr_info: [info] },
    routes: routes.map((dst) => ({ dst, table })),
    guards: guards.map((text) => parseDestination(text)!),
    peers: peers?.map((text) => parseDestination(text)!.address) ?? null,
  })
  return planned.map(({ prefix, isRouted }) => `${formatPrefix(prefix)}${isRouted ? '' : ' unrouted'}`)
}

const NETWORK = '10.8.0.0/24'

test.each<[string, Host, string[]]>([
  ['the network of the address, and no other', { routes: ['10.8.0.0/16', NETWORK, '172.16.0.0/16'] }, [NETWORK]],
  ['a route that is gone', { guards: [NETWORK] }, [`${NETWORK} unrouted`]],
  ['a route that is missing at the start', { prefixlen: 24 }, [`${NETWORK} unrouted`]],
  ['IPv6', { local: 'fd08::2', prefixlen: 64 }, ['fd08::/64 unrouted']],
  ['host routes to peers', { table: '52', routes: ['10.8.0.1', '10.8.0.7'], guards: ['10.8.0.1'] }, ['10.8.0.1/32']],
  ['a host while the peers are not known', { guards: ['10.8.0.7'], peers: null }, ['10.8.0.7/32 unrouted']],
  ['a network that has grown', { routes: ['10.8.0.0/16'], guards: [NETWORK, '10.8.0.1'] }, ['10.8.0.0/16']],
  ['a network that has shrunk', { routes: ['10.8.0.0/25'], guards: [NETWORK] }, ['10.8.0.0/25']],
])('guards %s', (_name, host, expected) => {
  expect(guardsOf(host)).toEqual(expected)
})

test.each<[string, Host]>([
  ['half of the internet', { routes: ['0.0.0.0/1', '128.0.0.0/1'] }],
  ['a network that the interface reaches through its router', { prefixlen: 24, routes: ['default'] }],
  ['a prefix that is not on the link', { prefixlen: 24, noprefixroute: true }],
  ['a network that is routed by source', { prefixlen: 24, kind: 'veth', table: '100', routes: [NETWORK] }],
  ['a former network or peer', { guards: ['10.9.0.0/24', '10.8.0.7'] }],
])('does not guard %s', (_name, host) => {
  expect(guardsOf(host)).toEqual([])
})

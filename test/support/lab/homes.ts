// A server and four boards in three homes. Each home has a router that masquerades, and all homes use 192.168.1.0/24.
import { execFileSync } from 'node:child_process'
import { ownNamespace } from '../host/own-namespace.ts'

/** `anna` and `arno` share a LAN, `bert` has the address of `anna`, and the router of `cleo` draws random ports, as CGNAT does. */
export const HOSTS = {
  vps: { address: '192.0.2.1', home: null },
  anna: { address: '192.168.1.10', home: 'a' },
  arno: { address: '192.168.1.11', home: 'a' },
  bert: { address: '192.168.1.10', home: 'b' },
  cleo: { address: '192.168.1.12', home: 'c' },
} as const

export type HostName = keyof typeof HOSTS
export type PlaceName = HostName | 'internet' | 'a' | 'b' | 'c'

export const HOST_NAMES = Object.keys(HOSTS) as HostName[]
export const PLACE_NAMES: readonly PlaceName[] = ['internet', 'a', 'b', 'c', ...HOST_NAMES]

const ROUTERS = { a: '192.0.2.11', b: '192.0.2.12', c: '192.0.2.13' } as const
/** It forwards nothing, so packets for private addresses end there. */
export const UPSTREAM = '192.0.2.254'

/** Returns a shell script that connects namespaces that exist. */
export function homesScript(namespaceOf: (place: PlaceName) => string): string {
  const addBridge = (place: PlaceName, address: string) => [
    `ip -n ${namespaceOf(place)} link add lan up type bridge`,
    `ip -n ${namespaceOf(place)} address add ${address}/24 dev lan`,
  ]
  const plugIn = (place: PlaceName, address: string, home: PlaceName | null) => {
    const own = namespaceOf(place)
    const above = namespaceOf(home ?? 'internet')
    return [
      `ip -n ${own} link add eth0 up type veth peer name to-${place} netns ${above}`,
      `ip -n ${above} link set to-${place} master lan up`,
      `ip -n ${own} address add ${address}/24 dev eth0`,
      `ip -n ${own} route add default via ${home === null ? UPSTREAM : '192.168.1.1'}`,
    ]
  }
  const routers = (['a', 'b', 'c'] as const).flatMap((home) => {
    const rule = `oifname eth0 masquerade ${home === 'c' ? 'fully-random' : ''}`
    return [
      ...plugIn(home, ROUTERS[home], null),
      ...addBridge(home, '192.168.1.1'),
      `ip netns exec ${namespaceOf(home)} sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'`,
      `ip netns exec ${namespaceOf(home)} nft 'table ip nat { chain out { type nat hook postrouting priority 100; ${rule}; }; }'`,
    ]
  })
  const hosts = HOST_NAMES.flatMap((name) => plugIn(name, HOSTS[name].address, HOSTS[name].home))
  return ['set -e', ...addBridge('internet', UPSTREAM), ...routers, ...hosts].join('\n')
}

/** Returns the namespace of each place. Call inside a test. */
export function makeHomes(): Record<PlaceName, string> {
  const namespaces = Object.fromEntries(PLACE_NAMES.map((place) => [place, ownNamespace()])) as Record<
    PlaceName,
    string
  >
  execFileSync('sh', ['-c', homesScript((place) => namespaces[place])])
  return namespaces
}

/** Returns a shell script that gives the router of home `b` another address. The kernel then forgets its translations. */
export function newRouterAddressScript(namespace: string): string {
  return [
    `ip -n ${namespace} address delete ${ROUTERS.b}/24 dev eth0`,
    `ip -n ${namespace} address add 192.0.2.22/24 dev eth0`,
    `ip -n ${namespace} route add default via ${UPSTREAM}`,
  ].join(' && ')
}

/** The 20 ordered pairs of hosts. */
export const DIRECTIONS = HOST_NAMES.flatMap((from) =>
  HOST_NAMES.filter((to) => to !== from).map((to) => [from, to] as const),
)

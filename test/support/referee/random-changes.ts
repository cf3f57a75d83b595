// Random changes by hand to the routes, neighbours, rules and links of a lab with two hosts. Nearly all concern an
// address or a device on the path between its pods. They are drawn without regard to what the map can tell.
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { PROBE_BYTES } from './captures.ts'
import type { MemberTables } from './lab-kernel.ts'

/** Shell commands in a member. */
interface Change {
  readonly member: string
  readonly command: string
  /** The caller restores the routes, neighbours and FDB entries that the member had. */
  readonly undo: string
}

type Commands = readonly [command: string, undo: string]

/** A member as a change sees it. Request and reply both pass it, so it does not matter which pod sends. */
interface Site extends MemberTables {
  readonly isHost: boolean
  /** The pod at this end of the path, and that at the other. */
  readonly nearPod: string
  readonly farPod: string
  /** The underlay address of the host at the other end. */
  readonly farHost: string
  /** The addresses that this member routes to; the last is not on the path. */
  readonly destinations: readonly string[]
  /** The next hops on its links. */
  readonly nextHops: readonly { readonly address: string; readonly device: string }[]
  /** An address on the link of its eth0 that no member has. */
  readonly vacant: string
  pick<T>(choices: readonly T[]): T
}

/** A device may get it too, and a bridge remembers its port after that change is undone. */
const WRONG_MAC = '02:00:00:00:00:99'
const OFF_PATH = '10.244.77.7'
const TABLE = 77
const TUNNEL_PORTS = '{ 8472, 51820 }'
/** Far too small; around the probe, and around its length in a tunnel. */
const MTUS = [700, PROBE_BYTES - 5, PROBE_BYTES - 1, PROBE_BYTES, PROBE_BYTES + 40, PROBE_BYTES + 60]

const NO_UNDO = 'true'

function added(command: string): Commands {
  return [command, command.replace(/ (add|replace) /, ' delete ')]
}

function together(...parts: Commands[]): Commands {
  return [parts.map(([command]) => command).join('; '), parts.map(([, undo]) => undo).join('; ')]
}

/** Returns the words of a route behind `ip route add`. */
function strayRoute({ pick, destinations, nextHops, devices, vacant }: Site): string {
  const destination = pick(destinations)
  const routable = devices.filter(({ name }) => !name.startsWith('pod'))
  return pick([
    `${pick(['blackhole', 'unreachable', 'prohibit', 'throw'])} ${destination}`,
    `${destination} via ${pick([vacant, ...nextHops.map(({ address }) => address)])}`,
    `${destination} dev ${pick(routable).name}`,
  ])
}

function changeRoute(site: Site): Commands {
  const { pick, routes, farPod, isHost } = site
  return pick<Commands>([
    added(`ip route add ${strayRoute(site)}`),
    added(`ip route add ${strayRoute(site)}`),
    added(`ip route add ${isHost ? pick([strayRoute(site), `local ${farPod} dev lo`]) : strayRoute(site)}`),
    [`ip route delete ${pick(routes)}`, NO_UNDO],
    [`ip route replace ${pick(routes)} mtu ${pick(['', 'lock '])}${pick(MTUS)}`, NO_UNDO],
  ])
}

function changeNeighbour({ pick, nextHops, neighbours, fdb, vacant }: Site): Commands {
  const { address, device } = pick(nextHops)
  const wrong = (state: string) =>
    added(`ip neighbour replace ${address} dev ${device} lladdr ${WRONG_MAC} nud ${state}`)
  const ofVtep = neighbours.flatMap((entry): Commands[] => [
    [`ip neighbour delete ${entry}`, NO_UNDO],
    [`ip neighbour replace ${entry.replace(/lladdr \S+/, `lladdr ${WRONG_MAC}`)}`, NO_UNDO],
  ])
  const ofFdb = fdb.flatMap((entry): Commands[] => [
    [`bridge fdb delete ${entry}`, NO_UNDO],
    [`bridge fdb replace ${entry.replace(/dst \S+/, `dst ${vacant}`)}`, NO_UNDO],
  ])
  return pick<Commands>([
    wrong('permanent'),
    wrong('permanent'),
    wrong('permanent'),
    [wrong('stale')[0], NO_UNDO],
    [`ip neighbour flush dev ${device}`, NO_UNDO],
    [`ip link set ${device} arp off`, `ip link set ${device} arp on`],
    ...ofVtep,
    ...ofFdb,
  ])
}

function changePolicyRule(site: Site): Commands {
  const { pick, destinations, nearPod, farPod, devices, isHost } = site
  const selector = pick([
    `to ${pick(destinations)}`,
    `from ${pick([nearPod, farPod])}`,
    `iif ${pick([...devices.map(({ name }) => name), 'lo'])}`,
    `ipproto ${isHost ? pick(['icmp', 'udp']) : 'icmp'}`,
  ])
  const rule = `ip rule add priority ${TABLE} ${selector}`
  return pick([
    added(`${rule} ${pick(['blackhole', 'unreachable', 'prohibit'])}`),
    together(added(`ip route add ${strayRoute(site)} table ${TABLE}`), added(`${rule} table ${TABLE}`)),
  ])
}

function nftChain(family: string, type: string, hook: string, rule: string): Commands {
  const chain = `chain site { type ${type} hook ${hook} priority 0; ${rule}; }`
  return [`nft 'table ${family} site { ${chain}; }'`, `nft delete table ${family} site`]
}

function changeFirewall({ pick, isHost, nearPod, farPod, farHost, devices }: Site): Commands {
  const hook = pick(['prerouting', 'input', 'output', 'postrouting', ...(isHost ? ['forward', 'forward'] : [])])
  const device = pick(devices).name
  const address = pick([nearPod, farPod, ...(isHost ? [farHost] : [])])
  const match = pick([
    `ip ${pick(['saddr', 'daddr'])} ${address}`,
    `icmp type ${pick(['echo-request', 'echo-reply'])}`,
    `${['output', 'postrouting'].includes(hook) ? 'oifname' : 'iifname'} "${device}"`,
    `ip protocol icmp ct state ${pick(['new', 'established'])}`,
    `meta length > ${pick(MTUS)}`,
    isHost ? `udp dport ${TUNNEL_PORTS}` : 'ip protocol icmp',
  ])
  const iptablesMatch = pick([`-s ${address}`, `-d ${address}`, '-p icmp', '-p udp'])
  const iptablesRule = `${pick(['INPUT', 'FORWARD', 'OUTPUT'])} ${iptablesMatch} -j ${pick(['DROP', 'REJECT'])}`
  const rare = pick([
    nftChain('netdev', 'filter', `ingress device "${device}"`, `ip saddr ${address} drop`),
    nftChain('ip', 'filter', hook, `ip protocol icmp ip ${pick(['saddr', 'daddr'])} set ${OFF_PATH}`),
    nftChain('ip', 'nat', 'postrouting', `ip protocol icmp ${pick(['masquerade', `snat to ${OFF_PATH}`])}`),
    nftChain('ip', 'nat', isHost ? 'prerouting' : 'output', `ip protocol icmp dnat to ${OFF_PATH}`),
  ])
  return pick<Commands>([
    nftChain('inet', 'filter', hook, `${match} drop`),
    nftChain('ip', 'filter', hook, `${match} drop`),
    nftChain('ip', 'filter', hook, `${match} accept; policy drop`),
    isHost ? [`iptables -I ${iptablesRule}`, `iptables -D ${iptablesRule}`] : nftChain('ip', 'filter', hook, 'drop'),
    rare,
  ])
}

function changeLink({ pick, devices }: Pick<Site, 'pick' | 'devices'>): Commands {
  const { name, mtuBytes, mac } = pick(devices)
  const set = (change: string, undo: string): Commands => [
    `ip link set ${name} ${change}`,
    `ip link set ${name} ${undo}`,
  ]
  const bridge = { pod: 'cni0', host: 'switch' }[name.replace(/[\d.]+$/, '')]
  return pick([
    set('down', 'up'),
    set('down', 'up'),
    set(`mtu ${pick(MTUS)}`, `mtu ${mtuBytes}`),
    set(`mtu ${pick(MTUS)}`, `mtu ${mtuBytes}`),
    ...(bridge === undefined ? [] : [set('nomaster', `master ${bridge}`)]),
    ...(bridge === undefined && mac !== null ? [set(`address ${WRONG_MAC}`, `address ${mac}`)] : []),
  ])
}

/** `tables`: those of each member while the lab is healthy. */
export function randomChange(lab: Lab, tables: ReadonlyMap<string, MemberTables>, random: () => number): Change {
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const change = pick([changeRoute, changeNeighbour, changePolicyRule, changeFirewall, changeLink])
  if (change === changeLink && random() < 0.2) {
    const [command, undo] = changeLink({ pick, devices: tables.get('switch')!.devices })
    return { member: 'switch', command, undo }
  }
  const near = pick(lab.pods)
  const far = lab.pods.find(({ host }) => host !== near.host)!
  const farHost = lab.endpoint(far.host).address
  const isHost = random() < 0.75
  const member = isHost ? near.host : near.name
  const onLinkOf = (address: string, last: number) => address.replace(/\d+$/, String(last))
  const [command, undo] = change({
    ...tables.get(member)!,
    pick,
    isHost,
    nearPod: near.address,
    farPod: far.address,
    farHost,
    destinations: [far.address, far.address, ...(isHost ? [near.address, near.address, farHost] : []), OFF_PATH],
    nextHops: isHost
      ? [
          { address: near.address, device: 'cni0' },
          { address: farHost, device: 'eth0' },
        ]
      : [{ address: onLinkOf(near.address, 1), device: 'eth0' }],
    vacant: onLinkOf(isHost ? farHost : near.address, 99),
  })
  return { member, command, undo }
}

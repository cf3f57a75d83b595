// One random change to a node, to its peer, or to the link between them. Its object is drawn from what the kernel lists, without regard to what doctor knows.
import { linesOf } from '../host/own-namespace.ts'
import type { ClusterNode } from './cluster-node.ts'
import { UNUSUAL_HOSTS } from './unusual-hosts.ts'

export interface Damage {
  readonly command: string
  /** Default: the node itself. */
  readonly place?: 'peer' | 'link'
  /** True if a share of the packets is lost, so that a single connection proves nothing. */
  readonly isPartial?: boolean
  /** True if the node looks as it does after the end of a pod, so that doctor has no fault to report. */
  readonly removesPod?: boolean
  /** True if the change is unusual, but breaks nothing. */
  readonly isHealthy?: boolean
  /** A sentence names the changed object if it matches all of these. */
  readonly names: readonly RegExp[]
}

interface Site {
  readonly node: ClusterNode
  pick<T>(choices: readonly T[]): T
  /** Resolves with the words of a random line of a command's output. */
  pickLine(command: string): Promise<string[]>
}

const DEVICES = ['eth0', 'flannel.1', 'cni0', 'veth1', 'veth2']
const OTHER_MAC = '02:00:00:00:00:99'
/** A single pod of the peer is not among them, because no node knows the pods of another. */
const PREFIXES = [
  '10.244.1.2',
  '10.244.1.3',
  '10.244.1.0/25',
  '10.244.2.0/25',
  '10.244.0.0/16',
  '192.0.2.2',
  '10.96.0.0/12',
]
const NEXT_HOPS = [
  ['10.244.1.2', 'cni0'],
  ['10.244.1.3', 'cni0'],
  ['192.0.2.2', 'eth0'],
  ['10.244.2.0', 'flannel.1'],
] as const

/** Matches any of the words. */
function word(...words: string[]): RegExp {
  return new RegExp(`\\b(${words.map((text) => text.replaceAll('.', '\\.')).join('|')})\\b`)
}

function changeLink({ pick }: Site): Damage {
  const device = pick(DEVICES)
  const ofPort = ['isolated on', 'flood off', 'learning off', 'state 0', 'locked on'].map(
    (one) => `type bridge_slave ${one}`,
  )
  const ofBridge = ['vlan_filtering 1 vlan_default_pvid 0', 'stp_state 1', 'ageing_time 0'].map(
    (one) => `type bridge ${one}`,
  )
  const changes = [
    ...['down', 'arp off', 'promisc on', 'name renamed', `address ${OTHER_MAC}`, `mtu ${pick([600, 1300, 9000])}`],
    ...(device.startsWith('veth') ? ['nomaster', ...ofPort] : []),
    ...(device === 'cni0' ? ofBridge : ['master cni0']),
  ]
  const commands = changes.map((change) => `ip link set ${device} ${change}`)
  const command = pick([...commands, `ip link delete ${device}`, `tc qdisc replace dev ${device} root pfifo limit 0`])
  return { command, names: [word(device, 'renamed')], removesPod: command.includes('delete veth') }
}

async function changeAddress({ pick, pickLine }: Site): Promise<Damage> {
  const [, device = '', , prefix = ''] = await pickLine('ip -4 -oneline address show scope global')
  const [address = ''] = prefix.split('/')
  const removal = `ip address delete ${prefix} dev ${device}`
  const [foreign] = pick(NEXT_HOPS)
  const replacement = pick([`${address}/${pick([8, 31, 32])}`, prefix.replace(/\d+\//, '77/'), '172.30.0.1/24'])
  return pick([
    { command: removal, names: [word(device)] },
    { command: `${removal}; ip address add ${replacement} dev ${device}`, names: [word(device)] },
    { command: `ip address add ${foreign}/${pick([24, 32])} dev ${device}`, names: [word(device), word(foreign)] },
  ])
}

async function changeRoute({ pick, pickLine }: Site): Promise<Damage> {
  const [present = ''] = await pickLine('ip -4 route show')
  const [, local = ''] = await pickLine("ip -4 route show table local | grep '^local 1[09]'")
  const prefix = pick([present, ...PREFIXES])
  const route = pick([
    `${pick(['blackhole', 'unreachable', 'prohibit'])} ${prefix}`,
    `${prefix} via ${pick(['192.0.2.99', '192.0.2.101', '10.244.1.99'])}`,
    `${prefix} dev ${pick(DEVICES)}`,
  ])
  const selector = pick([`to ${prefix}`, `from ${prefix}`, `iif ${pick(DEVICES)}`, `ipproto ${pick(['tcp', 'udp'])}`])
  return pick([
    { command: `ip route delete ${present}`, names: [/route/, word(present)] },
    { command: `ip route delete local ${local} table local`, names: [/local (route|table)|table local/, word(local)] },
    { command: `ip route replace ${route}`, names: [/route|leads to/, word(prefix)] },
    { command: `ip route replace ${route}`, names: [/route|leads to/, word(prefix)] },
    { command: `ip rule add priority 77 ${selector} ${pick(['blackhole', 'prohibit'])}`, names: [/rule/, word('77')] },
  ])
}

function changeNeighbour({ pick }: Site): Damage {
  const [address, device] = pick(NEXT_HOPS)
  const names = [/ARP|neighbour/, word(address)]
  const fdbEntry = '02:00:00:00:00:02 dev flannel.1'
  return pick([
    { command: `ip neighbour replace ${address} dev ${device} lladdr ${OTHER_MAC} nud permanent`, names },
    { command: `ip neighbour replace ${address} dev ${device} lladdr ${OTHER_MAC} nud permanent`, names },
    { command: `ip neighbour delete ${address} dev ${device}`, names },
    { command: `bridge fdb ${pick([`delete ${fdbEntry}`, `replace ${fdbEntry} dst 192.0.2.99`])}`, names: [/FDB/] },
  ])
}

async function changeSetting({ node, pick }: Site): Promise<Damage> {
  const all = linesOf(await node.settings()).filter((line) => !/conf\/(lo|default)\//.test(line))
  // Few of the hundreds of settings touch a packet, so two of three draws are among those for forwarding and ARP.
  const likely = all.filter((line) => /forward|arp_|rp_filter|ttl/.test(line) && !line.includes('veth'))
  const [path = '', value] = pick(pick([all, likely, likely])).split('=')
  const changed = pick(value === '1' ? ['0'] : ['0', '1', '2', '8'].filter((other) => other !== value))
  const name = path.split('/').at(-1)!
  return { command: `sysctl -w ${path}=${changed}`, names: [name.includes('forward') ? /forward/ : word(name)] }
}

async function insertRule({ pick, node }: Site): Promise<Damage> {
  const table = pick(['filter', 'filter', 'mangle', 'raw', 'nat'])
  const chains = linesOf(await node.shell(`iptables -t ${table} -S | grep '^-[PN]' | cut -d' ' -f2`))
  const chain = pick(chains)
  const match = pick([
    '',
    `${pick(['-s', '-d'])} ${pick(PREFIXES)}`,
    `${pick(['-i', '-o'])} ${pick(DEVICES.slice(0, 3))}`,
    `-p ${pick(['tcp', 'udp', 'icmp', 'tcp --syn', 'tcp --dport 53', 'udp --dport 8472'])}`,
    `-m conntrack --ctstate ${pick(['NEW', 'ESTABLISHED', 'DNAT'])}`,
    pick(['-m length --length 0:200', '-m ttl --ttl-gt 10', '-m physdev --physdev-is-bridged']),
  ])
  const targets = {
    filter: ['-j DROP', '-j REJECT', '-p tcp -j REJECT --reject-with tcp-reset'],
    mangle: ['-j DROP', '-j DROP', '-j TTL --ttl-set 1', '-j NFQUEUE'],
    raw: ['-j DROP', '-j DROP', '-j NOTRACK'],
    nat: ['-j ACCEPT', '-j REDIRECT', '-j DNAT --to-destination 192.0.2.99', '-j SNAT --to-source 192.0.2.99'],
  }[table]!
  return { command: `iptables -t ${table} -I ${chain} ${match} ${pick(targets)}`, names: [word(`${table} ${chain}`)] }
}

function addChain({ pick }: Site): Damage {
  const family = pick(['inet', 'ip', 'bridge', 'netdev', 'arp'])
  const hooks = ['prerouting', 'input', 'forward', 'output', 'postrouting']
  const hook = family === 'netdev' ? `${pick(['ingress', 'egress'])} device "${pick(DEVICES)}"` : pick(hooks)
  const match = pick(['', `ip ${pick(['saddr', 'daddr'])} ${pick(PREFIXES)}`, `ip protocol ${pick(['tcp', 'udp'])}`])
  const chain = `chain site { type filter hook ${hook} priority 0; ${match} drop; }`
  return { command: `nft 'table ${family} site { ${chain}; }'`, names: [word(`${family} site`)] }
}

const FAMILIES = {
  ipv4: {
    filter: 'iptables',
    forwarding: 'ipv4.ip_forward',
    device: 'flannel.1',
    subnets: ['10.244.1.0/24', '10.244.2.0/24'],
  },
  ipv6: {
    filter: 'ip6tables',
    forwarding: 'ipv6.conf.all.forwarding',
    device: 'flannel-v6.1',
    subnets: ['fd00:10:244:1::/64', 'fd00:10:244:2::/64'],
  },
} as const

function pickFamily({ node, pick }: Site): keyof typeof FAMILIES {
  return node.layout.hasIpv6 ? pick(['ipv4', 'ipv6', 'ipv6'] as const) : 'ipv4'
}

/** These changes make sense on either node. */
function changeFamily({ pick }: Site, family: keyof typeof FAMILIES): Damage {
  const { filter, forwarding, device, subnets } = FAMILIES[family]
  const subnet = pick(subnets)
  const match = pick(['', '-p tcp', `-s ${subnet}`, `-d ${subnet}`, '-i cni0', '-o cni0'])
  const chain = pick(['INPUT', 'OUTPUT'])
  const link = pick([device, 'cni0', 'veth1'])
  return pick([
    { command: `${filter} -P FORWARD DROP`, names: [/FORWARD/] },
    { command: `${filter} -I FORWARD ${match} -j ${pick(['DROP', 'REJECT'])}`, names: [/FORWARD/] },
    {
      command: `${filter} -I ${chain} -p ${pick(['udp --dport 8472', 'tcp --dport 9'])} -j DROP`,
      names: [word(chain)],
    },
    { command: `sysctl -w net.${forwarding}=0`, names: [/forward/] },
    { command: `ip route delete ${subnet}`, names: [/route/] },
    { command: `ip route replace ${pick(['blackhole', 'prohibit'])} ${subnet} proto static`, names: [/route|leads/] },
    { command: `ip link set ${link} down`, names: [word(link)] },
  ])
}

function changeIpv6(site: Site): Damage {
  return changeFamily(site, 'ipv6')
}

function changePeer(site: Site): Damage {
  return { ...changeFamily(site, pickFamily(site)), place: 'peer' }
}

function changePath(site: Site): Damage {
  const { pick } = site
  const protocol = pickFamily(site) === 'ipv4' ? 'ip' : 'ip6'
  const drop = (match: string) => {
    const rule = `${pick(['', 'iifname port0', 'iifname port1'])} oifname != port2 iifname != port2 meta protocol ${protocol} ${match} drop`
    return `nft 'table bridge path { chain path { type filter hook forward priority 0; ${rule}; }; }'`
  }
  const silence = [/not answer|not through the tunnel|neither/]
  const damage = pick<Damage>([
    { command: drop(''), names: silence },
    { command: drop('udp dport 8472'), names: silence },
    { command: drop(`meta length > ${pick([1400, 1450])}`), names: [/large/] },
    { command: drop(`numgen random mod 100 < ${pick([15, 30])}`), names: [/%/], isPartial: true },
  ])
  return { ...damage, place: 'link' }
}

function makeUnusual({ node, pick }: Site): Damage {
  return { ...pick(UNUSUAL_HOSTS)(node, pick), isHealthy: true, names: [] }
}

const CHANGES = [
  changeLink,
  changeAddress,
  changeRoute,
  changeNeighbour,
  changeSetting,
  insertRule,
  insertRule,
  addChain,
]
/** Some draws make no sense, such as an input device in OUTPUT. */
const MAX_DRAWS = 50

/** Draws changes of one kind until the kernel accepts one. */
export async function damageAtRandom(node: ClusterNode, random: () => number): Promise<Damage> {
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const pickLine = async (command: string) => pick(linesOf(await node.shell(command)).sort()).split(' ')
  const change = pick(
    pick([
      CHANGES,
      node.layout.hasIpv6 ? [changeIpv6] : CHANGES,
      [changePeer],
      [changePeer, changePath, changePath],
      [makeUnusual],
    ]),
  )
  const namespaces = { peer: node.peer.host.namespace, link: node.underlay.namespace }
  for (let draw = 0; draw < MAX_DRAWS; draw++) {
    const damage = await change({ node, pick, pickLine })
    const output = await node.shell(`${damage.command} && echo accepted`, damage.place && namespaces[damage.place])
    if (output.includes('accepted')) return damage
  }
  throw new Error(`the kernel accepts no result of ${change.name}`)
}

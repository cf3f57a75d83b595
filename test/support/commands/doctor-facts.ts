// A healthy host as doctor's facts, and builders that change one fact at a time.
import { expect, test } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { remedyText } from '../../../src/base/remedy.ts'
import type { LinkInfo, RouteInfo } from '../../../src/host/ip.ts'
import { EMPTY_HOST } from '../../../src/host/snapshot.ts'
import type { DaemonStatus, PeerStatus } from '../../../src/model/status/daemon-status.ts'
import { examine } from '../../../src/tools/doctor/checks/all.ts'
import type { Facts } from '../../../src/tools/doctor/facts.ts'
import { checkedPaths, flowsAlong } from '../../../src/tools/doctor/node-flows.ts'
import type { MatrixRow, PeerSurvey } from '../../../src/tools/doctor/ping/peer-survey.ts'
import type { Severity } from '../../../src/tools/node/finding.ts'
import { pathOriginOf } from '../../../src/tools/node/path.ts'
import { HEALTHY } from '../docs/status-example.ts'
import { savedRules } from '../firewall/described-host.ts'

/** When the facts were gathered. */
export const NOW = Date.parse('2026-03-01T12:00:00Z')
const PID = 4711

export const readable = <const T>(value: T) => ({ readable: true, value }) as const

/** A value that this user may not read. */
export const UNREADABLE = { readable: false, why: 'not permitted' } as const

export function peer(number: number, more: Partial<PeerStatus> = {}): PeerStatus {
  return {
    subnet: `10.244.${number}.0/24`,
    ipv6Subnet: null,
    publicIp: `192.0.2.${number}`,
    backendType: 'vxlan',
    vtepMac: `0a:00:00:00:00:0${number}`,
    expiresAt: '2026-03-02T11:00:00.000Z',
    revision: 7,
    state: null,
    pathMtu: null,
    traffic: null,
    ways: null,
    ...more,
  }
}

const NODE = HEALTHY.node!
const LEASE = { ...HEALTHY.lease!, expiresAt: peer(1).expiresAt }

/** Returns the status of a healthy daemon, with differences. */
export function status(more: Partial<DaemonStatus> = {}): DaemonStatus {
  return {
    ...HEALTHY,
    since: '2026-03-01T11:59:59.000Z',
    pid: PID,
    features: { 'udp-gso': { on: true, why: 'self-test passed' }, 'tun-gso-udp': { on: true, why: 'probed' } },
    lease: LEASE,
    peers: [peer(2), peer(3)],
    counters: { 'outbound.packets.passed': 500, 'inbound.packets.passed': 400, 'inbound.dropped.vni-unknown': 0 },
    ...more,
  }
}

export const withPeers = (...peers: PeerStatus[]): Facts => withStatus({ peers })
export const withNode = (more: Partial<typeof NODE>): Facts => withStatus({ node: { ...NODE, ...more } })

/** The second overlay device of a dual-stack node. */
export const IPV6_DEVICE = {
  device: 'flannel-v6.1',
  mac: '0a:06:00:00:00:01',
  underlayAddress: '2001:db8::1',
  mtu: 1430,
}

/** Returns a healthy dual-stack host with a separate tunnel for IPv6. */
export function withIpv6(more: Partial<Facts> = {}, status: Partial<DaemonStatus> = {}): Facts {
  const ipv6Network = 'fd00:10:244::/48'
  const node = { ...NODE, overlayIpv6: 'fd00:10:244:1::', ipv6Network, ipv6Device: IPV6_DEVICE }
  const ipv6 = (number: number) => ({
    ipv6Subnet: `fd00:10:244:${number}::/64`,
    publicIpv6: `2001:db8::${number}`,
  })
  const peers = [2, 3].map((number) => peer(number, ipv6(number)))
  const subnetFile = readable(`${SUBNET_FILE.replace('1450', '1430')}${IPV6_SUBNET_FILE}`)
  const facts = { ...links(...IPV6_LINKS), subnetFile, ...more }
  return withStatus({ node, lease: { ...LEASE, ...ipv6(1) }, peers, ...status }, facts)
}

/** Returns a healthy host without IPv4. */
export function withIpv6Alone(more: Partial<Facts> = {}): Facts {
  const network = 'fd00:10:244::/48'
  const own = { device: 'flannel-v6.1', underlayAddress: '2001:db8::1', overlayAddress: 'fd00:10:244:1::', mtu: 1430 }
  const node = { ...NODE, ...own, network, overlayIpv6: 'fd00:10:244:1::', ipv6Network: network }
  const lease = (number: number) => {
    const subnet = `fd00:10:244:${number}::/64`
    const publicIp = `2001:db8::${number}`
    return { subnet, ipv6Subnet: subnet, publicIp, publicIpv6: publicIp }
  }
  const peers = [2, 3].map((number) => peer(number, lease(number)))
  const facts: Partial<Facts> = {
    links: [LINKS[0]!, ...IPV6_LINKS],
    subnetFile: readable(`${IPV6_SUBNET_FILE}FLANNEL_MTU=1430\nFLANNEL_IPMASQ=false\n`),
    ...more,
  }
  return withStatus({ node, lease: { ...LEASE, ...lease(1) }, peers }, facts)
}

export const withLease = (more: Partial<typeof LEASE>): Facts => withStatus({ lease: { ...LEASE, ...more } })

/** Returns a successful probe of a peer, with differences. */
export function peerRow(number: number, more: Partial<MatrixRow> = {}): MatrixRow {
  const { publicIp, subnet } = peer(number)
  return {
    publicIp,
    subnet,
    direct: false,
    refused: false,
    underlayMs: 1,
    vtepMs: 1,
    whole: true,
    fragmented: true,
    ...more,
  }
}

export function briefSurvey(...rows: MatrixRow[]): PeerSurvey {
  const reports = rows.map((row) => ({ row, steps: [], podSides: [] }))
  return { local: pathOriginOf(status(), null)!, isBrief: true, reports }
}

/** Facts of a host whose running daemon has another status. */
export function withStatus(more: Partial<DaemonStatus>, facts: Partial<Facts> = {}): Facts {
  const changed = status(more)
  // The answers to the probes of a healthy host would overrule what the status says of its peers.
  const probes = more.peers === undefined ? {} : { survey: null }
  return healthy({ view: { ...healthy().view, status: changed, peers: changed.peers }, ...probes, ...facts })
}

/** Facts of a host whose daemon has gone. */
export function withoutDaemon(facts: Partial<Facts> = {}): Facts {
  const { view } = healthy()
  return healthy({
    view: { ...view, alive: false },
    daemonArguments: { readable: false, why: 'the daemon does not run' },
    survey: null,
    ...facts,
  })
}

/** Facts of a host that no daemon has run on. */
export function neverRun(facts: Partial<Facts> = {}): Facts {
  const view = { ...healthy().view, status: null, statusProblem: null, alive: false, peers: [] }
  return withoutDaemon({ view, ...facts })
}

export function link(ifname: string, more: Partial<LinkInfo> = {}): LinkInfo {
  return { ifindex: 1, ifname, flags: ['UP', 'LOWER_UP'], mtu: 1500, ...more }
}

export function address(text: string): NonNullable<LinkInfo['addr_info']>[number] {
  const [local = '', length = '32'] = text.split('/')
  return { family: local.includes(':') ? 'inet6' : 'inet', local, prefixlen: Number(length), scope: 'global' }
}

const LINKS: readonly LinkInfo[] = [
  link('lo', { mtu: 65536, addr_info: [address('127.0.0.1/8')] }),
  link('eth0', { address: '52:54:00:00:00:01', addr_info: [address('192.0.2.1/24')] }),
  link('flannel.1', {
    mtu: 1450,
    ifalias: 'flannelette',
    linkinfo: { info_kind: 'tun', info_data: { type: 'tun' } },
    addr_info: [address('10.244.1.0/32')],
  }),
  link('cni0', { mtu: 1450, linkinfo: { info_kind: 'bridge' }, addr_info: [address('10.244.1.1/24')] }),
]

/** What differs where IPv6 has a separate device. */
const IPV6_LINKS: readonly LinkInfo[] = [
  link('eth0', { addr_info: [address('192.0.2.1/24'), address('2001:db8::1/64')] }),
  link('flannel-v6.1', { ...LINKS[2], ifname: 'flannel-v6.1', mtu: 1430, addr_info: [address('fd00:10:244:1::/128')] }),
]

/** Replaces or adds links. */
export function links(...changed: readonly LinkInfo[]): Partial<Facts> {
  const names = changed.map(({ ifname }) => ifname)
  return { links: [...LINKS.filter(({ ifname }) => !names.includes(ifname)), ...changed] }
}

export const withoutLink = (name: string) => ({ links: LINKS.filter(({ ifname }) => ifname !== name) })

/** Changes the overlay device. */
export const tun = (more: Partial<LinkInfo>) => links({ ...LINKS[2]!, ...more })

export function bridge(ifname: string, cidr: string, mtu = 1450): LinkInfo {
  return link(ifname, { mtu, linkinfo: { info_kind: 'bridge' }, addr_info: [address(cidr)] })
}

export const ROUTES: readonly RouteInfo[] = [
  { dst: 'default', gateway: '192.0.2.254', dev: 'eth0' },
  { dst: '192.0.2.0/24', dev: 'eth0', protocol: 'kernel' },
  { dst: '10.244.0.0/16', dev: 'flannel.1', protocol: '142' },
  { dst: '10.244.1.0/24', dev: 'cni0', protocol: 'kernel' },
]

/** As a node with IPv6 on a separate device has them. */
export const IPV6_ROUTES: readonly RouteInfo[] = [
  { dst: 'default', gateway: 'fe80::1', dev: 'eth0' },
  { dst: '2001:db8::/64', dev: 'eth0', protocol: 'kernel' },
  { dst: 'fd00:10:244::/48', dev: 'flannel-v6.1', protocol: '142' },
  { dst: 'fd00:10:244:1::/64', dev: 'cni0', protocol: 'kernel' },
  { dst: 'fe80::/64', dev: 'eth0', protocol: 'kernel' },
]

const SETTINGS: readonly (readonly [string, string])[] = [
  ['net/ipv4/ip_forward', '1'],
  ['net/ipv6/conf/all/forwarding', '1'],
  ['net/bridge/bridge-nf-call-iptables', '1'],
  ['net/ipv4/conf/all/rp_filter', '0'],
  ['net/ipv4/conf/flannel.1/rp_filter', '1'],
  ['net/ipv4/conf/flannel.1/forwarding', '1'],
  ['net/ipv4/conf/eth0/rp_filter', '2'],
  ['net/ipv4/conf/cni0/rp_filter', '0'],
  ['net/ipv4/conf/cni0/forwarding', '1'],
]

/** Changes a setting; as in the kernel, ip_forward also sets the forwarding of each device. */
export function sysctl(path: string, value: string) {
  const follows = (other: string) => path === 'net/ipv4/ip_forward' && /^net\/ipv4\/conf\/.*\/forwarding$/.test(other)
  return { settings: new Map(SETTINGS.map(([other, old]) => [other, follows(other) ? value : old])).set(path, value) }
}

/** Replaces the routes of one family. */
export function routesOf(family: IpFamily, routes: readonly RouteInfo[]): Partial<Facts> {
  return { routes: { ...healthy().routes, [family]: routes } }
}

/** Replaces the firewall by lines of iptables-save; {@link healthy} adds the flows. */
const firewall = (family: IpFamily, lines: string[]) => ({
  hostFlows: readable({ ruleset: savedRules(family, ...lines), flows: [] }),
  // Probes that have passed would overrule the rules.
  survey: null,
})
export const iptables = (...lines: string[]) => firewall('ipv4', lines)
export const ip6tables = (...lines: string[]) => firewall('ipv6', lines)

/** Adds the flows of the status, unless the facts have routed ones. */
function withFlows(facts: Facts): Facts {
  const { hostFlows, view } = facts
  if (!hostFlows.readable || hostFlows.value.flows.some(({ routing }) => routing)) return facts
  const flows = flowsAlong(checkedPaths(view), facts)
  return { ...facts, hostFlows: readable({ ...hostFlows.value, flows }) }
}

export const SUBNET_FILE =
  'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=false\n'
const IPV6_SUBNET_FILE = 'FLANNEL_IPV6_NETWORK=fd00:10:244::/48\nFLANNEL_IPV6_SUBNET=fd00:10:244:1::1/64\n'

/** A host on which nothing is wrong, with one difference. */
export function healthy(more: Partial<Facts> = {}): Facts {
  const daemon = status()
  return withFlows({
    ...EMPTY_HOST,
    unread: {},
    now: NOW,
    root: true,
    kernelRelease: '6.12.30',
    nodeVersion: '20.19.4',
    koffiProblem: '',
    installed: { ip: true, iptables: true, nft: true },
    programFaults: [],
    tunProblem: null,
    kernel: { whyUntried: null, lacking: [], writers: [{ program: 'iptables', sets: ['masquerade', 'forward'] }] },
    vxlan: 'present',
    mayConfigure: readable(true),
    openFileLimit: readable(65536),
    cpuLimits: readable([]),
    inOtherNamespace: false,
    apiSocket: '/var/lib/flannelette/api.sock',
    stateProblem: null,
    view: {
      stateDirectory: '/var/lib/flannelette',
      status: daemon,
      statusProblem: null,
      alive: true,
      peers: daemon.peers,
    },
    daemonArguments: readable(['node', 'launcher.cjs', 'run', '--store', 'file:/run/store']),
    apiAnswers: readable(true),
    laterCounters: null,
    links: LINKS,
    routes: { ipv4: ROUTES, ipv6: IPV6_ROUTES },
    settings: new Map(SETTINGS),
    offloads: readable({ 'generic-receive-offload': true, 'tx-udp-segmentation': true }),
    udpPorts: readable([{ port: 8472, holders: [{ pid: PID, program: 'node' }] }]),
    ...iptables(),
    survey: briefSurvey(peerRow(2), peerRow(3)),
    managed: readable([]),
    subnetFilePath: '/run/flannel/subnet.env',
    subnetFile: readable(SUBNET_FILE),
    engineOptions: { path: '/run/docker_opts.env', text: 'DOCKER_OPTS=" --bip=10.244.1.1/24 --mtu=1450"\n' },
    reservations: readable([]),
    cniPlugins: { directories: ['/opt/cni/bin'], missing: [] },
    cniConfigs: [{ file: '10-flannel.conflist', types: ['flannel', 'portmap'] }],
    ...more,
  })
}

export const findingsOf = (id: string, facts: Facts) => examine(facts).filter(({ check }) => check === id)

/** Expects a finding whose message matches or contains `message`; an error or a warning must have a remedy. */
function expectFinding(id: string, facts: Facts, severity: Severity, message: RegExp | string): void {
  const findings = findingsOf(id, facts)
  const matches = (text: string) => (typeof message === 'string' ? text.includes(message) : message.test(text))
  const found = findings.find((finding) => matches(finding.message))
  expect(found, JSON.stringify(findings)).toMatchObject({ severity })
  if (severity === 'error' || severity === 'warning') expect(remedyText(found?.remedy)).toMatch(/\w/)
}

type Row = readonly [title: string, difference: Partial<Facts>, severity: Severity, message: RegExp | string]

/** Declares one test for each row: the check reports this finding on a healthy host with that difference. */
export function testCheck(id: string, rows: readonly Row[]): void {
  test.each(rows)(`${id}: %s`, (_, difference, severity, message) => {
    expectFinding(id, healthy(difference), severity, message)
  })
}

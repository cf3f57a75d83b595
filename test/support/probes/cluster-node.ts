// A node with two pods, the Services for DNS and the API, a published port, and a peer with one pod. Either our daemon runs
// it, or it is laid out as flanneld does it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { attempt, run } from '../../../src/host/command.ts'
import type { ConnectionRow } from '../../../src/tools/doctor/probes/connection-row.ts'
import type { ReportedFinding } from '../../../src/tools/node/finding.ts'
import { type Advice, commandsOfSteps, stepsIn } from '../commands/remedy-steps.ts'
import { PREFIX, startOnEtcd, Underlay } from '../etcd/etcd-network.ts'
import { type EtcdServer, freePort } from '../etcd/etcd-server.ts'
import { FlanneldHost } from '../flanneld/flanneld-host.ts'
import { ownNamespace } from '../host/own-namespace.ts'
import { flannelette, type RunningDaemon } from '../lab/daemon-under-test.ts'
import { until } from '../until.ts'
import {
  bridgeCommands,
  flanneldCommands,
  type Layout,
  leaseEntry,
  macsOf,
  networkConfig,
  podCommands,
  subnetText,
} from './node-layout.ts'

export type NodeKind = 'flanneld' | 'userspace' | 'kernel'

export interface DoctorRun {
  readonly exitCode: number
  readonly sentence: string
  /** The next step that follows the sentence. */
  readonly next: string | null
  /** The errors, the warnings, and the checks that could not run. */
  readonly problems: readonly ReportedFinding[]
  readonly connections: readonly ConnectionRow[]
  readonly durationMs: number
}

/** In the shape of kube-proxy's, portmap's and flanneld's rules. */
const RULES = `*nat
:KUBE-SERVICES -
:KUBE-SEP-API -
:KUBE-SEP-DNS -
:CNI-HOSTPORT-DNAT -
-A PREROUTING -j KUBE-SERVICES
-A PREROUTING -m addrtype --dst-type LOCAL -j CNI-HOSTPORT-DNAT
-A KUBE-SERVICES -d 10.96.0.1 -p tcp --dport 443 -m comment --comment "default/kubernetes:https cluster IP" -j KUBE-SEP-API
-A KUBE-SERVICES -d 10.96.0.10 -p tcp --dport 53 -m comment --comment "kube-system/kube-dns:dns-tcp cluster IP" -j KUBE-SEP-DNS
-A KUBE-SERVICES -d 10.96.0.10 -p udp --dport 53 -m comment --comment "kube-system/kube-dns:dns cluster IP" -j KUBE-SEP-DNS
-A KUBE-SEP-API -p tcp -j DNAT --to-destination 192.0.2.2:6443
-A KUBE-SEP-DNS -j DNAT --to-destination 10.244.2.2
-A CNI-HOSTPORT-DNAT -p tcp --dport 8080 -j DNAT --to-destination 10.244.1.2:80
-A POSTROUTING -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE
COMMIT
`

const FORWARD_IPV6 = 'sysctl -qw net.ipv6.conf.all.forwarding=1'

const TUNNEL_STATE = `for device in eth0 flannel.1 flannel-v6.1; do ip -oneline link show $device; ip -brief address show $device scope global; done
  ip -6 route | grep -v 'fe80\\|cni0.*proto kernel'
  ip -4 route show table all | grep -v 'cni0.*proto kernel'; ip neighbour show nud permanent; bridge fdb show | grep dst`

/** Call inside a test. */
export class ClusterNode {
  readonly kind: NodeKind
  readonly layout: Layout
  readonly underlay = new Underlay()
  readonly own = new FlanneldHost(this.underlay.host(1))
  readonly peer = new FlanneldHost(this.underlay.host(2))
  /** The namespaces of 10.244.1.2 and 10.244.1.3. */
  readonly pods = [this.own.pod.namespace, ownNamespace()] as const
  #etcd!: EtcdServer
  #daemon: RunningDaemon | null = null
  #healthy = { tunnel: '', rules: RULES, settings: '' }

  private constructor(kind: NodeKind, layout: Layout) {
    this.layout = layout
    this.kind = kind
  }

  static async start(kind: NodeKind, layout: Layout = { backend: 'vxlan', hasIpv6: false }): Promise<ClusterNode> {
    const node = new ClusterNode(kind, layout)
    await node.#start()
    return node
  }

  async #start(): Promise<void> {
    const { own, peer, layout } = this
    // Nodes have the same address, and a machine refuses a second daemon with it in a store of the same URL.
    const etcd = await this.underlay.etcd(await freePort())
    this.#etcd = etcd
    etcd.ctl('put', `${PREFIX}/config`, networkConfig(layout))
    for (const [index, { subnetFile }] of [own, peer].entries()) {
      writeFileSync(subnetFile, subnetText(layout, index + 1))
      etcd.ctl('put', ...leaseEntry(layout, index + 1))
    }
    for (const namespace of [own.host.namespace, peer.host.namespace, peer.pod.namespace, ...this.pods]) {
      await this.shell('sysctl -qw net.ipv6.conf.default.accept_dad=0', namespace)
    }
    if (layout.hasIpv6) peer.shell('ip address add 2001:db8::2/64 dev eth0 nodad')
    const reservations = `${own.files}/lib/cni/networks/cbr0`
    mkdirSync(reservations, { recursive: true })
    for (const address of ['10.244.1.2', '10.244.1.3']) writeFileSync(`${reservations}/${address}`, '')
    await this.shell(`touch -d yesterday ${reservations}/*`)
    for (const host of this.kind === 'flanneld' ? [own, peer] : [peer]) {
      await host.startStandIn(`${host.files}/flanneld`, [
        '-etcd-endpoints',
        etcd.url,
        `-subnet-file=${host.subnetFile}`,
      ])
    }
    await this.restore()
    this.#healthy.rules = await this.shell('iptables-save')
    this.#healthy.settings = await this.settings()
  }

  /** Runs all lines of a script, whichever fail. */
  async shell(script: string, namespace = this.own.host.namespace): Promise<string> {
    const { stdout } = await attempt(['sh', '-c', script], { namespace, timeoutMs: 60_000 })
    return stdout
  }

  /** Resolves with lines of the form `net/ipv4/ip_forward=1`. All these settings belong to the node's namespace. */
  settings(): Promise<string> {
    const files = 'net/ipv4/ip_* net/ipv4/icmp_* net/ipv4/conf/*/* net/bridge/*'
    return this.shell(`cd /proc/sys; grep -sxE '[0-9]+' ${files} | tr : =`)
  }

  /** Resolves with all that doctor must leave as it was, on the node and in its pods. */
  async state(): Promise<string[]> {
    const list = `ip -4 -oneline address; ls /sys/class/net; ip -4 route show table all | sed 's/ linkdown//'; ip rule
      ip neighbour show nud permanent; nft --stateless list ruleset; ss -Hlnt`
    const namespaces = [this.own.host.namespace, ...this.pods]
    return Promise.all([this.settings(), ...namespaces.map((namespace) => this.shell(list, namespace))])
  }

  /** Undoes any change. The tunnel is made again only if it has changed, because a start of the daemon is expensive. */
  async restore(): Promise<void> {
    const { layout } = this
    await this.shell('nft flush ruleset; ip link set port1 up', this.underlay.namespace)
    const present = new Set((await this.settings()).split('\n'))
    const changed = this.#healthy.settings.split('\n').filter((line) => !present.has(line))
    await this.shell(`sysctl -qw ${changed.join(' ')}; nft flush ruleset; ${FORWARD_IPV6}
      for priority in 76 77; do ip rule flush priority $priority; done; ip route flush table 77
      for device in veth1 veth2 cni0 renamed eth1 virbr0; do ip link delete $device; done`)
    await run(['iptables-restore'], { namespace: this.own.host.namespace, input: this.#healthy.rules })
    if ((await this.shell(TUNNEL_STATE)) !== this.#healthy.tunnel) await this.#layTunnel()
    await this.#restorePeer()
    const pods = this.pods.map((pod, index) => podCommands(layout, pod, [1, index + 2]))
    await this.shell(`${bridgeCommands(layout, 1)}
      ${pods.join('\n')}; ip neighbour flush all; ip -n ${this.peer.host.namespace} neighbour flush all`)
    await until(() => this.#daemon === null || this.#daemon.status?.state === 'ready', {
      limitMs: 120_000,
      intervalMs: 200,
    })
  }

  async #restorePeer(): Promise<void> {
    const { layout, peer } = this
    const script = `nft flush ruleset; sysctl -qw net.ipv4.ip_forward=1; ${FORWARD_IPV6}; ip link set eth0 mtu 1500
      for family in -4 -6; do ip $family route flush proto static; done
      for device in veth1 cni0 flannel.1 flannel-v6.1; do ip link delete $device; done
      ${bridgeCommands(layout, 2)}
      ${podCommands(layout, peer.pod.namespace, [2, 2])}`
    await this.shell(script, peer.host.namespace)
    await this.restartFlanneld(peer)
  }

  /** Writes the devices and entries that flanneld writes when it starts. */
  async restartFlanneld(target: FlanneldHost): Promise<void> {
    const node = this.#daemon?.status?.node
    const ownMacs = node ? { ipv4: node.mac, ipv6: node.ipv6Device?.mac ?? node.mac } : macsOf(1)
    const script = target === this.own ? flanneldCommands(this.layout, 1) : flanneldCommands(this.layout, 2, ownMacs)
    await this.shell(script.replaceAll(this.own.host.address, this.publicIp), target.host.namespace)
  }

  /** The address in the node's lease. Our daemon follows a new address of its interface. */
  get publicIp(): string {
    return this.#daemon?.status?.lease?.publicIp ?? this.own.host.address
  }

  async #layTunnel(): Promise<void> {
    const { own, underlay } = this
    await this.#daemon?.end('SIGKILL')
    await this.shell(`ip link delete flannel-v6.1; ip -6 route flush table main
      ip link delete flannel.1; ip link delete eth0; ip route flush table main; ip route flush table 77
      ip route flush table local; ip link set lo down; ip address flush dev lo; ip link set lo up
      ip link add eth0 address 02:00:00:00:02:01 up type veth peer name port0 netns ${underlay.namespace}
      ip -n ${underlay.namespace} link set port0 master br0 up
      ip address add 192.0.2.1/24 dev eth0; ip route add default via 192.0.2.101`)
    if (this.layout.hasIpv6) await this.shell('ip address add 2001:db8::1/64 dev eth0')
    if (this.kind === 'flanneld') {
      await this.restartFlanneld(own)
    } else {
      const flags = this.layout.backend === 'vxlan' ? ['--dataplane', this.kind] : []
      this.#daemon = startOnEtcd({ ...own.host, subnetFile: own.subnetFile }, [this.#etcd], flags)
      await this.#daemon.ready(1)
    }
    this.#healthy.tunnel = await this.shell(TUNNEL_STATE)
  }

  /** Removes the ARP entries that would hide a change for up to a minute. */
  async expireNeighbours(): Promise<void> {
    const namespaces = [this.own.host.namespace, this.peer.host.namespace, ...this.pods]
    await this.shell(namespaces.map((namespace) => `ip -n ${namespace} neighbour flush all`).join('; '))
  }

  /** Adds pods from 10.244.1.4 on, whose veths are in the group 7. */
  async addPods(count: number): Promise<void> {
    for (let last = 4; last < 4 + count; last++)
      await this.shell(podCommands(this.layout, ownNamespace(), [1, last], 'group 7'))
  }

  /** Runs doctor with the node's own /var/lib. */
  runDoctor(on = this.own, ...flags: string[]) {
    const { host, files, subnetFile } = on
    const target = this.kind === 'flanneld' || on === this.peer ? ['--flanneld'] : ['--state-dir', host.stateDirectory]
    const doctor = flannelette('doctor', ...target, '--subnet-file', subnetFile, ...flags)
    const argv = ['sh', '-ec', 'mount -n --bind "$0/lib" /var/lib; exec "$@"', files, ...doctor]
    return attempt(argv, { namespace: host.namespace, timeoutMs: 120_000 })
  }

  async doctor(on = this.own): Promise<DoctorRun> {
    const startMs = performance.now()
    const { exitCode, stdout, stderr } = await this.runDoctor(on, '-o', 'json')
    if (stdout === '') throw new Error(`doctor printed no report: ${stderr}`)
    const { verdict, findings, connections } = JSON.parse(stdout)
    const problems = (findings as ReportedFinding[]).filter(({ severity }) => severity !== 'ok' && severity !== 'note')
    return {
      exitCode,
      sentence: verdict.sentence,
      next: verdict.next,
      problems,
      connections,
      durationMs: performance.now() - startMs,
    }
  }
}

/** Returns the commands of a finding that change or read the network of its own host, and that can run as they stand. */
export function localNetworkCommands(finding: Advice): string[] {
  const local = stepsIn(finding).filter(({ host, hasPlaceholder }) => host === undefined && !hasPlaceholder)
  return commandsOfSteps(local).filter((line) =>
    /^(ip (?!monitor)|(bridge|ip6?tables|nft|sysctl|ethtool|tc) )/.test(line),
  )
}

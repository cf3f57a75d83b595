// A node with two pods, the Services for DNS and the API, a published port, and a peer with one pod. Either our daemon runs
// it, or it is laid out as flanneld does it.
import { mkdirSync, writeFileSync } from 'node:fs'
import { attempt, run } from '../../../src/host/command.ts'
import type { ConnectionRow } from '../../../src/tools/doctor/connection.ts'
import type { ReportedFinding } from '../../../src/tools/doctor/finding.ts'
import { flannelValue, PREFIX, plainPeerOf, startOnEtcd, Underlay } from '../etcd/etcd-network.ts'
import { type EtcdServer, freePort } from '../etcd/etcd-server.ts'
import { FlanneldHost } from '../flanneld/flanneld-host.ts'
import { ownNamespace } from '../host/own-namespace.ts'
import { flannelette, type RunningDaemon } from '../lab/daemon-under-test.ts'
import { makePlainVtep, type PlainPeer, type PlainVtep, setPlainPeer } from '../lab/plain-vtep.ts'
import { until } from '../until.ts'

export type NodeKind = 'flanneld' | 'userspace' | 'kernel'

export interface DoctorRun {
  readonly exitCode: number
  readonly sentence: string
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

const TUNNEL_STATE = `for device in eth0 flannel.1; do ip -oneline link show $device; ip -4 -brief address show $device; done
  ip -4 route show table all | grep -v 'cni0.*proto kernel'; ip neighbour show nud permanent; bridge fdb show | grep dst`

function vtepOf({ host }: FlanneldHost, number: number): PlainVtep & PlainPeer {
  const overlayAddress = `10.244.${number}.0`
  const ends = { namespace: host.namespace, underlayAddress: host.address }
  return { ...ends, overlayAddress, mac: `02:00:00:00:00:0${number}`, subnet: `${overlayAddress}/24` }
}

/** Returns the commands that connect a namespace as 10.244.1.LAST. Without IPv6, a new pod floods the bridge with nothing. */
function connectPod(namespace: string, last: number, options = ''): string {
  const inPod = [
    'link set eth0 addrgenmode none',
    `address add 10.244.1.${last}/24 dev eth0`,
    'link set eth0 up',
    'route add default via 10.244.1.1',
  ]
  return `ip link add veth${last - 1} ${options} mtu 1450 master cni0 up type veth peer name eth0 mtu 1450 netns ${namespace}
    echo '${inPod.join('\n')}' | ip -n ${namespace} -batch -`
}

/** Call inside a test. */
export class ClusterNode {
  readonly kind: NodeKind
  readonly underlay = new Underlay()
  readonly own = new FlanneldHost(this.underlay.host(1))
  readonly peer = new FlanneldHost(this.underlay.host(2))
  /** The namespaces of 10.244.1.2 and 10.244.1.3. */
  readonly pods = [this.own.pod.namespace, ownNamespace()] as const
  #etcd!: EtcdServer
  #daemon: RunningDaemon | null = null
  #healthy = { tunnel: '', rules: RULES, settings: '' }

  private constructor(kind: NodeKind) {
    this.kind = kind
  }

  static async start(kind: NodeKind): Promise<ClusterNode> {
    const node = new ClusterNode(kind)
    await node.#start()
    return node
  }

  async #start(): Promise<void> {
    const { own, peer } = this
    // Nodes have the same address, and a machine refuses a second daemon with it in a store of the same URL.
    const etcd = await this.underlay.etcd(await freePort())
    this.#etcd = etcd
    makePlainVtep(vtepOf(peer, 2))
    peer.writeSubnetFile(2)
    peer.addPod(2)
    own.writeSubnetFile(1)
    for (const { overlayAddress, underlayAddress, mac } of [vtepOf(own, 1), vtepOf(peer, 2)]) {
      etcd.ctl('put', `${PREFIX}/subnets/${overlayAddress}-24`, flannelValue(underlayAddress, mac))
    }
    const reservations = `${own.files}/lib/cni/networks/cbr0`
    mkdirSync(reservations, { recursive: true })
    for (const address of ['10.244.1.2', '10.244.1.3']) writeFileSync(`${reservations}/${address}`, '')
    await this.shell(`touch -d yesterday ${reservations}/*`)
    if (this.kind === 'flanneld') {
      await own.startStandIn(`${own.files}/flanneld`, ['-etcd-endpoints', etcd.url, `-subnet-file=${own.subnetFile}`])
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
    const present = new Set((await this.settings()).split('\n'))
    const changed = this.#healthy.settings.split('\n').filter((line) => !present.has(line))
    await this.shell(`sysctl -qw ${changed.join(' ')}; nft flush ruleset
      for priority in 76 77; do ip rule flush priority $priority; done
      for device in veth1 veth2 cni0 renamed; do ip link delete $device; done`)
    await run(['iptables-restore'], { namespace: this.own.host.namespace, input: this.#healthy.rules })
    if ((await this.shell(TUNNEL_STATE)) !== this.#healthy.tunnel) await this.#layTunnel()
    const pods = this.pods.map((pod, index) => connectPod(pod, index + 2))
    await this.shell(`ip link add cni0 address 02:00:00:00:01:01 up type bridge; ip address add 10.244.1.1/24 dev cni0
      ${pods.join('\n')}; ip neighbour flush all; ip -n ${this.peer.host.namespace} neighbour flush all`)
    await until(() => this.#daemon === null || this.#daemon.status?.state === 'ready', {
      limitMs: 120_000,
      intervalMs: 200,
    })
  }

  async #layTunnel(): Promise<void> {
    const { own, peer, underlay } = this
    await this.#daemon?.end('SIGKILL')
    await this.shell(`ip link delete flannel.1; ip link delete eth0; ip route flush table main; ip route flush table 77
      ip route flush table local; ip link set lo down; ip address flush dev lo; ip link set lo up
      ip link add eth0 address 02:00:00:00:02:01 up type veth peer name port0 netns ${underlay.namespace}
      ip -n ${underlay.namespace} link set port0 master br0 up
      ip address add 192.0.2.1/24 dev eth0; ip route add default via 192.0.2.101`)
    if (this.kind === 'flanneld') {
      makePlainVtep(vtepOf(own, 1))
      setPlainPeer(vtepOf(own, 1), vtepOf(peer, 2))
      setPlainPeer(vtepOf(peer, 2), vtepOf(own, 1))
    } else {
      this.#daemon = startOnEtcd({ ...own.host, subnetFile: own.subnetFile }, [this.#etcd], ['--dataplane', this.kind])
      await this.#daemon.ready(1)
      setPlainPeer(vtepOf(peer, 2), plainPeerOf(this.#daemon.status!))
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
    for (let last = 4; last < 4 + count; last++) await this.shell(connectPod(ownNamespace(), last, 'group 7'))
  }

  /** Runs doctor with the node's own /var/lib. */
  runDoctor(...flags: string[]) {
    const { host, files, subnetFile } = this.own
    const target = this.kind === 'flanneld' ? ['--flanneld'] : ['--state-dir', host.stateDirectory]
    const doctor = flannelette('doctor', ...target, '--subnet-file', subnetFile, ...flags)
    const argv = ['sh', '-ec', 'mount -n --bind "$0/lib" /var/lib; exec "$@"', files, ...doctor]
    return attempt(argv, { namespace: host.namespace, timeoutMs: 120_000 })
  }

  async doctor(): Promise<DoctorRun> {
    const startMs = performance.now()
    const { exitCode, stdout, stderr } = await this.runDoctor('-o', 'json')
    if (stdout === '') throw new Error(`doctor printed no report: ${stderr}`)
    const { verdict, findings, connections } = JSON.parse(stdout)
    const problems = (findings as ReportedFinding[]).filter(({ severity }) => severity !== 'ok' && severity !== 'note')
    return { exitCode, sentence: verdict.sentence, problems, connections, durationMs: performance.now() - startMs }
  }
}

/** Returns the commands in a remedy that change or read the network, as one line; empty if it has none. */
export function commandsIn(remedy: string | null): string {
  const command = /(?:^|: |then )((?:ip|bridge|iptables|nft|sysctl|ethtool|tc) [^(#]*?)(?:, | \(| #|$)/
  const clauses = (remedy ?? '').split('; ')
  return clauses.flatMap((clause) => command.exec(clause)?.[1] ?? []).join('; ')
}

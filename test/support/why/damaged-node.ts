// A node as flanneld lays it out, with two pods, a container on a second bridge and two Services, and its peer.
import { attempt } from '../../../src/host/command.ts'
import { execIn, joinedNamespaces, ownNamespace } from '../host/own-namespace.ts'
import { makePlainVtep, setPlainPeer } from '../lab/plain-vtep.ts'
import { NODE_PATHS, type NodePath } from './damages.ts'

const SERVICES = `table ip kube-proxy { chain services { type nat hook prerouting priority -100;
  ip daddr 10.96.0.10 tcp dport 9 dnat to 10.244.2.2; ip daddr 10.96.0.11 tcp dport 9 dnat to 10.244.1.3; }; }`

/** Call inside a test. */
export class DamagedNode {
  readonly namespace: string
  readonly #peer: string
  /** The namespaces by address. */
  readonly #pods = new Map<string, string>()

  constructor() {
    const [namespace, peer] = joinedNamespaces()
    this.namespace = namespace
    this.#peer = peer
    const [own, other] = [namespace, peer].map((name, index) => this.#addNode(name, index + 1))
    setPlainPeer(own!, other!)
    setPlainPeer(other!, own!)
    this.shell(`ip link add podman1 address 2:0:0:0:1:81 up type bridge; ip address add 10.244.1.129/25 dev podman1
      ip route add default via 192.0.2.254; sysctl net.bridge.bridge-nf-call-iptables=1; nft '${SERVICES}'`)
    for (const pod of [2, 3, 130]) this.#addPod(namespace, 1, pod)
    this.#addPod(peer, 2, 2)
  }

  shell(script: string, namespace = this.namespace): string {
    return execIn(namespace, 'sh', '-ec', script)
  }

  /** Returns the paths on which no refusal arrives. Entries that ARP has learned would hide a fault or its repair. */
  async failingPaths(): Promise<NodePath[]> {
    const all = [this.namespace, this.#peer, ...this.#pods.values()]
    this.shell(all.map((name) => `ip -n ${name} neighbour flush all`).join('; '))
    const results = Object.entries(NODE_PATHS).map(async ([path, [from, to]]) => {
      const connect = ['timeout', '2.5', 'bash', '-c', `: </dev/tcp/${to}/9`]
      const { stderr } = await attempt(connect, { namespace: this.#pods.get(from)! })
      return stderr.includes('refused') ? [] : [path as NodePath]
    })
    return (await Promise.all(results)).flat()
  }

  #addNode(namespace: string, node: number) {
    const settings = 'net.ipv6.conf.all.disable_ipv6=1 net.ipv4.ip_forward=1'
    this.shell(
      `sysctl ${settings} $(printf 'net.ipv4.conf.%s.rp_filter=0 ' all default eth0); ip link set eth0 address 2:0:0:0:9:${node}
      ip link add cni0 address 2:0:0:0:${node}:1 up type bridge; ip address add 10.244.${node}.1/25 dev cni0`,
      namespace,
    )
    const overlayAddress = `10.244.${node}.0`
    const vtep = { namespace, underlayAddress: `192.0.2.${node}`, overlayAddress, mac: `02:00:00:00:00:0${node}` }
    makePlainVtep(vtep)
    return { ...vtep, subnet: `${overlayAddress}/24` }
  }

  #addPod(host: string, node: number, pod: number): void {
    const namespace = ownNamespace()
    const address = `10.244.${node}.${pod}`
    const mac = `${node}:${pod.toString(16)}`
    const [bridge, gateway] = pod < 128 ? ['cni0', 1] : ['podman1', 129]
    this.#pods.set(address, namespace)
    const podEnd = `name eth0 address 2:0:0:0:${mac} netns ${namespace}`
    this.shell(`ip link add veth${pod} address 2:0:0:1:${mac} master ${bridge} up type veth peer ${podEnd}`, host)
    this.shell(
      `ip address add ${address}/25 dev eth0; ip link set eth0 addrgenmode none; ip link set eth0 up
      ip route add default via 10.244.${node}.${gateway}`,
      namespace,
    )
  }
}

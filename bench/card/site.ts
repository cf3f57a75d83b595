// One contestant's network: a pod, its node with a daemon and a slow card, and one namespace that stands for all peers.
//
//   pod ── eth1  node  eth0 ── peers: an underlay address, a MAC and a pod address for each, on the kernel's VXLAN
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { attempt, run } from '../../src/host/command.ts'
import { batch } from '../../src/host/ip.ts'
import { MAX_PEERS, macOf, NODE_ADDRESS, PEERS_MAC, POD_ADDRESS, subnetOf, underlayOf } from './addresses.ts'
import type { Load } from './loads.ts'
import { CardNode, type Contestant } from './node.ts'
import type { Plan } from './traffic.ts'

const TRAFFIC = fileURLToPath(new URL('traffic.js', import.meta.url))
/** The time in which the programs of a load start, and in which the transfers then fill the queues. */
const START_MS = 1000
const LEAD_MS = 4000
const SAMPLE_MS = 1000

export class Site {
  readonly name: string
  readonly #namespaces: Readonly<Record<'pod' | 'node' | 'peers', string>>
  readonly #node: CardNode

  constructor(contestant: Contestant) {
    const prefix = `flx-card-${process.pid}-${contestant.name}`
    this.name = contestant.name
    this.#namespaces = { pod: `${prefix}-pod`, node: `${prefix}-node`, peers: `${prefix}-peers` }
    this.#node = new CardNode(contestant, this.#namespaces.node)
  }

  /** Call {@link down} afterwards, even if this fails. */
  async up(peers: number): Promise<void> {
    if (peers > MAX_PEERS) throw new Error(`a site has at most ${MAX_PEERS} peers`)
    const numbers = [...Array(peers).keys()]
    await this.#connect(numbers)
    const nodeMac = await this.#node.start(numbers)
    const vtep = [
      `link add overlay mtu 1450 up type vxlan id 1 dstport 8472 local ${underlayOf(0)} remote ${NODE_ADDRESS} nolearning udpcsum`,
      'route add 10.244.1.0/24 via 10.244.1.0 dev overlay onlink',
      `neigh add 10.244.1.0 lladdr ${nodeMac} dev overlay nud permanent`,
      ...numbers.map((peer) => `link add peer${peer} link overlay address ${macOf(peer)} up type macvlan`),
      ...numbers.map((peer) => `address add ${subnetOf(peer)}/32 dev overlay`),
    ]
    await batch('ip', vtep, { namespace: this.#namespaces.peers })
  }

  /** Runs a load through a card with the `qdisc` below its rate limit, and returns the figures by their headings. */
  async measure(load: Load, qdisc: string, measuredMs: number): Promise<Record<string, number>> {
    await this.#node.limitCard(load.megabits, qdisc)
    const first = await this.#node.read()
    const startMs = Number(process.hrtime.bigint()) / 1e6 + START_MS
    const plan: Plan = { ...load, startMs, fromMs: startMs + LEAD_MS, endMs: startMs + LEAD_MS + measuredMs }
    const traffic = (role: string, namespace: string) =>
      run([process.execPath, TRAFFIC, role, JSON.stringify(plan)], { namespace, timeoutMs: measuredMs + 60_000 })
    const ended = Promise.all([traffic('receive', this.#namespaces.peers), traffic('send', this.#namespaces.pod)])
    let queuedBytes = 0
    while ((await Promise.race([ended, pause(SAMPLE_MS, 'running')])) === 'running') {
      queuedBytes = Math.max(queuedBytes, (await this.#node.read())?.queuedBytes ?? 0)
    }
    const last = await this.#node.read()
    await this.#node.freeCard()
    const figures = JSON.parse((await ended)[0])
    if (first === null || last === null) return figures
    const cpuShare = (last.cpuMs - first.cpuMs) / (plan.endMs - startMs)
    return { ...figures, 'longest queue, kB': queuedBytes / 1000, 'daemon, % of a core': 100 * cpuShare }
  }

  async down(): Promise<void> {
    await this.#node.stop()
    for (const namespace of Object.values(this.#namespaces)) await attempt(['ip', 'netns', 'delete', namespace])
  }

  async #connect(numbers: readonly number[]): Promise<void> {
    const { pod, node, peers } = this.#namespaces
    for (const namespace of [pod, node, peers]) {
      await run(['ip', 'netns', 'add', namespace])
      const settings = ['ip_forward=1', 'conf.all.rp_filter=0', 'conf.default.rp_filter=0', 'tcp_no_metrics_save=1']
      await run(['sysctl', '-q', ...settings.map((setting) => `net.ipv4.${setting}`)], { namespace })
    }
    const atNode = [
      'link set lo up',
      `link add eth0 up type veth peer name eth0 address ${PEERS_MAC} netns ${peers}`,
      `link add eth1 up type veth peer name eth0 mtu 1450 netns ${pod}`,
    ]
    await batch('ip', atNode, { namespace: node })
    const atPeers = ['link set eth0 up', ...numbers.map((peer) => `address add ${underlayOf(peer)}/24 dev eth0`)]
    await batch('ip', atPeers, { namespace: peers })
    const atPod = [
      'link set eth0 up',
      `address add ${POD_ADDRESS}/24 dev eth0`,
      'route add default via 10.244.1.1 congctl cubic',
    ]
    await batch('ip', atPod, { namespace: pod })
  }
}

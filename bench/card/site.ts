// One contestant's network: a pod, its node with a daemon and a slow card, and one namespace that stands for all peers.
//
//   pod ── cni0  node  eth0 ── eth0  peers: an underlay address, a MAC and a pod address for each, on the kernel's VXLAN
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { attempt, endingWithParent, run } from '../../src/host/command.ts'
import { batch } from '../../src/host/ip.ts'
import { readUsage } from '../usage.ts'
import { MAX_PEERS, macOf, NODE_ADDRESS, POD_ADDRESS, subnetOf, underlayOf } from './addresses.ts'
import type { Plan } from './traffic.ts'

const TRAFFIC = fileURLToPath(new URL('traffic.js', import.meta.url))
const START_LIMIT_MS = 300_000
const QUEUE_SAMPLE_MS = 1000

export interface Contestant {
  readonly name: string
  /** The program of a build, and flags for its daemon. */
  readonly main: string
  readonly flags: readonly string[]
}

export class Site {
  readonly name: string
  readonly #contestant: Contestant
  readonly #namespaces: Readonly<Record<'pod' | 'node' | 'peers', string>>
  readonly #directory = mkdtempSync(join(tmpdir(), 'flx-card-'))
  #daemon: ChildProcess | null = null

  constructor(contestant: Contestant) {
    const prefix = `flx-card-${process.pid}-${contestant.name}`
    this.name = contestant.name
    this.#contestant = contestant
    this.#namespaces = { pod: `${prefix}-pod`, node: `${prefix}-node`, peers: `${prefix}-peers` }
  }

  /** Call {@link down} afterwards, even if this fails. */
  async up(peers: number): Promise<void> {
    if (peers > MAX_PEERS) throw new Error(`a site has at most ${MAX_PEERS} peers`)
    const numbers = [...Array(peers).keys()]
    await this.#connect(numbers)
    const nodeMac = await this.#startDaemon(numbers)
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
  async measure(plan: Plan, qdisc: readonly string[]): Promise<Record<string, number>> {
    const { pod, node, peers } = this.#namespaces
    const tc = (...args: string[]) => run(['tc', '-n', node, ...args])
    await tc(...'qdisc add dev eth0 root handle 1: htb default 1'.split(' '))
    await tc(...`class add dev eth0 parent 1: classid 1:1 htb rate ${plan.megabits}mbit quantum 1514`.split(' '))
    await tc(...'qdisc add dev eth0 parent 1:1'.split(' '), ...qdisc)
    const before = readUsage(this.#daemon!.pid!)
    const traffic = (role: string, namespace: string) =>
      run([process.execPath, TRAFFIC, role, JSON.stringify(plan)], { namespace, timeoutMs: START_LIMIT_MS })
    const ended = Promise.all([traffic('receive', peers), traffic('send', pod)])
    let queuedBytes = 0
    while ((await Promise.race([ended, pause(QUEUE_SAMPLE_MS, 'running')])) === 'running') {
      const [root] = JSON.parse(await tc('-s', '-j', 'qdisc', 'show', 'dev', 'eth0')) as [{ backlog: number }]
      queuedBytes = Math.max(queuedBytes, root.backlog)
    }
    const cpuMs = readUsage(this.#daemon!.pid!).cpuMs - before.cpuMs
    await tc(...'qdisc delete dev eth0 root'.split(' '))
    const [figures] = await ended
    const cpuShare = cpuMs / (plan.endMs - plan.startMs)
    return { ...JSON.parse(figures), 'longest queue, kB': queuedBytes / 1000, 'daemon, % of a core': 100 * cpuShare }
  }

  async down(): Promise<void> {
    if (this.#daemon?.kill()) await once(this.#daemon, 'exit')
    for (const namespace of Object.values(this.#namespaces)) await attempt(['ip', 'netns', 'delete', namespace])
    rmSync(this.#directory, { recursive: true })
  }

  /** The node knows its neighbours for good, because the kernel's table of them is small, and all namespaces share it. */
  async #connect(numbers: readonly number[]): Promise<void> {
    const { pod, node, peers } = this.#namespaces
    for (const namespace of [pod, node, peers]) {
      await run(['ip', 'netns', 'add', namespace])
      const settings = ['ip_forward=1', 'conf.all.rp_filter=0', 'conf.default.rp_filter=0', 'tcp_no_metrics_save=1']
      await run(['sysctl', '-q', ...settings.map((setting) => `net.ipv4.${setting}`)], { namespace })
    }
    const atNode = [
      'link set lo up',
      `link add eth0 up type veth peer name eth0 address ${macOf(MAX_PEERS)} netns ${peers}`,
      `link add cni0 mtu 1450 up type veth peer name eth0 mtu 1450 netns ${pod}`,
      `address add ${NODE_ADDRESS}/24 dev eth0`,
      'address add 10.244.1.1/24 dev cni0',
      ...numbers.map((peer) => `neigh add ${underlayOf(peer)} lladdr ${macOf(MAX_PEERS)} dev eth0 nud permanent`),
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

  /** Returns the MAC of the node's VTEP. All peers respond from one address, so the daemon must not check sources. */
  async #startDaemon(numbers: readonly number[]): Promise<string> {
    const file = (name: string) => join(this.#directory, name)
    mkdirSync(file('store/subnets'), { recursive: true })
    writeFileSync(file('store/config'), JSON.stringify({ Network: '10.244.0.0/16', Backend: { Type: 'vxlan' } }))
    writeFileSync(file('subnet.env'), 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.1.1/24\n')
    for (const peer of numbers) {
      const lease = { PublicIP: underlayOf(peer), BackendType: 'vxlan', BackendData: { VNI: 1, VtepMAC: macOf(peer) } }
      writeFileSync(file(`store/subnets/${subnetOf(peer)}-24`), JSON.stringify(lease))
    }
    const { main, flags } = this.#contestant
    const files = [
      `--store=file:${file('store')}`,
      `--state-dir=${file('state')}`,
      `--subnet-file=${file('subnet.env')}`,
    ]
    const daemon = [
      process.execPath,
      main,
      'run',
      ...files,
      '--iface=eth0',
      '--iptables-forward-rules=false',
      '--source-check=off',
    ]
    const [program, ...args] = endingWithParent(['ip', 'netns', 'exec', this.#namespaces.node, ...daemon, ...flags])
    this.#daemon = spawn(program, args, { stdio: 'ignore' })
    const isReady = () =>
      existsSync(file('state/status.json')) &&
      JSON.parse(readFileSync(file('state/status.json'), 'utf8')).state === 'ready'
    for (const limitMs = performance.now() + START_LIMIT_MS; !isReady(); await pause(200)) {
      if (this.#daemon.exitCode !== null || performance.now() > limitMs)
        throw new Error(`${this.name}: the daemon has not started`)
    }
    const [lease] = readFileSync(file('store/subnets/10.244.1.0-24'), 'utf8').split('\n')
    return JSON.parse(lease!).BackendData.VtepMAC
  }
}

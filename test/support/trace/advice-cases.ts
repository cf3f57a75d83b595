// Clients and servers inside and outside the cluster, with up to two faults on a node, in a pod, or outside. The lab's switch
// is the outside. Each case has its own server, addresses and port, so that several share a trace.

import { run } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { SWITCHES } from '../../../src/learn/lab/plan.ts'
import { startServerProgram } from '../../../src/learn/lab/responders.ts'
import { outputOn } from '../lab/lab-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'
import { seededRandom } from '../wire/seeded-random.ts'

const PEER = ['/usr/bin/python3', `${ROOT}/test/support/trace/advice-peer.py`]
const ROUTER = '192.168.56.1'
const OUTSIDE_CLIENT = '198.51.100.7'

/** In the order in which a request and its response meet them. */
const STAGES = ['first-node', 'last-node', 'server', 'last-node-back', 'first-node-back'] as const
const IN_POD = ['closed', 'loopback', 'pod-firewall', 'pod-route', 'gone', 'twin']

export interface Fault {
  readonly kind: string
  readonly stage: (typeof STAGES)[number]
}

export function drawAdviceCase(seed: number) {
  const random = seededRandom(Math.imul(seed, 0xc2b2ae35))
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)]!
  const route = pick(['direct', 'service', 'published', 'outside'] as const)
  const program = pick(['web', 'web', 'upload', 'dns', 'udp'] as const)
  const lastNode = route === 'outside' ? 'host1' : pick(['host1', 'host2', 'host2'])
  const isTcp = program === 'web' || program === 'upload'
  const atServer =
    route === 'outside' ? [program === 'upload' ? 'small-mtu' : 'down'] : [...IN_POD, ...(isTcp ? ['backlog'] : [])]
  const stages = STAGES.filter((stage) => lastNode === 'host2' || !stage.startsWith('last'))
  const drawFault = (): Fault => {
    const stage = pick([...stages, 'server', 'server'] as const)
    if (stage === 'server') return { stage, kind: pick(atServer) }
    // Pods of one bridge need no route, and its rejections do not reach them.
    const isBridged = lastNode === 'host1' && (route === 'direct' || route === 'service')
    return { stage, kind: stage.endsWith('back') || isBridged ? 'drop' : pick(['drop', 'reject', 'blackhole']) }
  }
  const drawn = Array.from({ length: pick([0, 1, 1, 1, 2, 2]) }, drawFault)
  // Large packets follow the handshake.
  const rank = ({ stage, kind }: Fault) => (kind === 'small-mtu' ? STAGES.length : STAGES.indexOf(stage))
  const faults = [...new Map(drawn.map((fault) => [fault.stage, fault])).values()].sort((a, b) => rank(a) - rank(b))
  const number = 20 + (seed % 200)
  const address = route === 'outside' ? `203.0.113.${number}` : `10.244.${lastNode.at(-1)}.${number}`
  const port = program === 'dns' ? 53 : 8000 + number
  const asked = {
    service: { address: `10.96.0.${number}`, port: program === 'dns' ? 53 : 80 },
    published: { address: '192.168.56.11', port: 20_000 + number },
  }[route as string] ?? { address, port }
  return { seed, route, program, protocol: isTcp ? 'tcp' : 'udp', lastNode, faults, address, port, asked }
}

export type AdviceCase = ReturnType<typeof drawAdviceCase>

export function nodeOf({ stage }: Fault, { lastNode }: AdviceCase): string {
  return stage.startsWith('first') ? 'host1' : lastNode
}

export async function connectOutside(lab: Lab): Promise<void> {
  const addresses = `ip address add ${ROUTER}/24 dev ${SWITCHES[0]}; ip address add ${OUTSIDE_CLIENT} dev lo`
  await outputOn(
    lab,
    'switch',
    'sh',
    '-ec',
    `ip link set lo up; ${addresses}; ip route add local 203.0.113.0/24 dev lo`,
  )
  for (const { name } of lab.hosts) {
    const settings = 'net.ipv4.icmp_ratelimit=0 net.bridge.bridge-nf-call-iptables=1'
    await outputOn(lab, name, 'sh', '-ec', `ip route add default via ${ROUTER}; sysctl ${settings}`)
    // A bridge without a fixed MAC takes that of a new port.
    await outputOn(lab, name, 'ip', 'link', 'set', 'cni0', 'address', `02:00:00:00:00:0${name.at(-1)}`)
  }
}

export class Scene {
  readonly lab: Lab
  readonly one: AdviceCase
  readonly #pods: string[] = []
  #endServer: (() => Promise<unknown>) | undefined

  constructor(lab: Lab, one: AdviceCase) {
    this.lab = lab
    this.one = one
  }

  /** The namespace of the server. */
  get namespace(): string {
    return this.one.route === 'outside' ? this.lab.namespace('switch') : `advice-${this.one.seed}`
  }

  shell(member: string, script: string): Promise<string> {
    return run(['sh', '-ec', script], { namespace: member === 'server' ? this.namespace : this.lab.namespace(member) })
  }

  async setUp(): Promise<void> {
    const { route, protocol, asked, address, port, lastNode, faults } = this.one
    if (route !== 'outside') await this.#addPod(this.namespace)
    await this.startServer()
    if (route === 'service' || route === 'published') {
      const match = `-p ${protocol} -d ${asked.address} --dport ${asked.port}`
      await this.shell('host1', `iptables -w -t nat -A PREROUTING ${match} -j DNAT --to ${address}:${port}`)
    }
    if (route === 'published' && lastNode === 'host2')
      await this.shell('host1', `iptables -w -t nat -I POSTROUTING -d ${address} -j MASQUERADE`)
    for (const fault of faults) await this.#inject(fault)
  }

  async startServer(address = this.one.address, ...flags: string[]): Promise<void> {
    await this.#endServer?.()
    const argv = () => [...PEER, 'serve', address, `${this.one.port}`, ...flags]
    const place = { name: 'server', namespace: this.namespace, address }
    this.#endServer = await startServerProgram({ argv, ready: 'ready', endSignal: 'SIGKILL' }, place)
  }

  async recreatePod(): Promise<void> {
    await this.tearDown()
    await this.#addPod(this.namespace)
    await this.startServer()
  }

  /** Resolves with whether the client has succeeded. */
  async runClient(): Promise<boolean> {
    const { route, program, protocol, asked } = this.one
    const [member, source] = route === 'published' ? ['switch', OUTSIDE_CLIENT] : ['pod1.1', '10.244.1.2']
    const body = program === 'upload' ? ['-H', 'Expect:', '-d', 'x'.repeat(20_000)] : []
    const argv =
      protocol === 'tcp'
        ? ['curl', '-s', '--noproxy', '*', '-m4', '--interface', source, ...body, `${asked.address}:${asked.port}`]
        : [...PEER, 'ask', source, asked.address, `${asked.port}`]
    return (await this.lab.exec(member!, argv)).exitCode === 0
  }

  async tearDown(): Promise<void> {
    await this.#endServer?.()
    this.#endServer = undefined
    for (const pod of this.#pods.splice(0)) {
      await this.shell(this.one.lastNode, `ip link delete ${pod}`)
      await run(['ip', 'netns', 'delete', pod])
    }
  }

  async #addPod(name: string): Promise<void> {
    const { address, lastNode } = this.one
    await run(['ip', 'netns', 'add', name])
    this.#pods.push(name)
    const pod = `ip -n ${name}`
    await this.shell(
      lastNode,
      `ip link add ${name} mtu 1450 master cni0 up type veth peer name eth0 mtu 1450 netns ${name}
      ${pod} link set lo up; ${pod} link set eth0 up; ${pod} address add ${address}/24 dev eth0
      ${pod} route add default via ${address.replace(/\d+$/, '1')}
      ip neighbour replace ${address} dev cni0 nud reachable lladdr $(${pod} -br link show eth0 | awk '{ print $3 }')`,
    )
    // The CNI plugin announces a new pod to its neighbours.
    await this.shell('pod1.1', `ip neighbour flush to ${address}`)
  }

  async #inject(fault: Fault): Promise<unknown> {
    const { address, protocol, port } = this.one
    const node = nodeOf(fault, this.one)
    const match = `${fault.stage.endsWith('back') ? '-s' : '-d'} ${address} -p ${protocol}`
    const injections: Record<string, () => Promise<unknown> | undefined> = {
      drop: () => this.shell(node, `iptables -w -I FORWARD ${match} -j DROP`),
      reject: () => this.shell(node, `iptables -w -I FORWARD ${match} -j REJECT`),
      blackhole: () => this.shell(node, `ip route add blackhole ${address}`),
      closed: () => this.#endServer?.(),
      loopback: () => this.startServer('127.0.0.1'),
      backlog: () => this.startServer(address, 'hung'),
      'pod-firewall': () => this.shell('server', `iptables -w -A INPUT -p ${protocol} --dport ${port} -j DROP`),
      'pod-route': () => this.shell('server', 'ip route flush dev eth0'),
      gone: () => this.tearDown(),
      twin: async () => {
        await this.#addPod(`${this.namespace}b`)
        await this.shell('server', 'ip link set eth0 arp off')
      },
      down: () => this.shell('server', `iptables -w -A INPUT ${match} -j DROP`),
      'small-mtu': () => this.shell('server', `iptables -w -A INPUT ${match} -m length --length 1200: -j DROP`),
    }
    return injections[fault.kind]!()
  }

  /** What the owner of a server does who is told to check it. */
  async repairServer(): Promise<void> {
    if (this.one.route !== 'outside') return this.recreatePod()
    await this.shell(
      'server',
      `iptables -w $(iptables -w -S INPUT | grep -F ' ${this.one.address}/32' | sed s/^-A/-D/)`,
    )
  }
}

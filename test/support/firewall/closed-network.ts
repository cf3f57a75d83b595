// Two nodes with a pod each on a LAN, beside a stranger who routes the pod network to the first node. The second node has
// another card, which leads to a private LAN. Every link has both families.
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { connectFrom, NamespaceSocket } from '../host/namespace-socket.ts'
import { execIn, ownNamespace } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { daemonArguments, type Host, RunningDaemon, writeConfig } from '../lab/daemon-under-test.ts'

export const FAMILIES = ['ipv4', 'ipv6'] as const
export type Family = (typeof FAMILIES)[number]
export const POD_NETWORKS = { ipv4: '10.244.0.0/16', ipv6: 'fd00:10:244::/48' } as const

/** A namespace with an address of each family. */
export interface Machine extends Readonly<Record<Family, string>> {
  readonly namespace: string
}

export function shell({ namespace }: Pick<Machine, 'namespace'>, ...lines: string[]): string {
  return execIn(namespace, 'sh', '-ec', lines.join('\n'))
}

let ports = 0

/** Connects a new machine to a bridge, with the bridge's addresses as its gateways. */
function plugIn(owner: string, bridge: string, prefixes: Record<Family, string>, number: number): Machine {
  const machine = { namespace: ownNamespace(), ipv4: `${prefixes.ipv4}${number}`, ipv6: `${prefixes.ipv6}${number}` }
  shell(machine, 'sysctl -qw net.ipv6.conf.default.accept_dad=0')
  shell(
    { namespace: owner },
    `ip link add port${ports++} master ${bridge} up type veth peer name eth0 netns ${machine.namespace}`,
  )
  shell(
    machine,
    'ip link set eth0 up',
    `ip address add ${machine.ipv4}/24 dev eth0`,
    `ip address add ${machine.ipv6}/64 dev eth0`,
    ...FAMILIES.map((family) => `ip route add default via ${prefixes[family]}1`),
  )
  return machine
}

/** Creates a bridge with the address 1, and returns a function that connects machines to it. */
export function addBridge(owner: string, name: string, prefixes: Record<Family, string>): (number: number) => Machine {
  shell(
    { namespace: owner },
    'sysctl -qw net.ipv6.conf.default.accept_dad=0',
    `ip link add ${name} up type bridge`,
    `ip address add ${prefixes.ipv4}1/24 dev ${name}`,
    `ip address add ${prefixes.ipv6}1/64 dev ${name}`,
  )
  return (number) => plugIn(owner, name, prefixes, number)
}

export class ClosedNetwork {
  readonly router: Machine = { namespace: ownNamespace(), ipv4: '192.0.2.1', ipv6: '2001:db8::1' }
  readonly hosts: readonly (Host & Machine)[]
  readonly stranger: Machine
  /** On the private LAN of the second node. */
  readonly printer: Machine = { namespace: ownNamespace(), ipv4: '192.168.7.2', ipv6: '2001:db8:7::2' }
  readonly pods: Machine[] = []
  daemons: RunningDaemon[] = []
  readonly #store: string
  /** The words before the command of a daemon. */
  #prefix: readonly string[]

  /** @param programs a directory for the front of the daemons' PATH */
  constructor(programs?: string) {
    const directory = temporaryDirectory()
    this.#store = join(directory, 'store')
    mkdirSync(this.#store)
    this.#prefix = programs === undefined ? [] : ['env', `PATH=${programs}:${process.env.PATH}`]
    const connect = addBridge(this.router.namespace, 'lan', { ipv4: '192.0.2.', ipv6: '2001:db8::' })
    this.hosts = [11, 12].map(connect).map((machine, index) => ({
      ...machine,
      address: machine.ipv4,
      store: this.#store,
      stateDirectory: join(directory, `state${index}`),
      subnetFile: join(directory, `subnet${index}.env`),
    }))
    this.stranger = connect(66)
    shell(
      this.stranger,
      ...FAMILIES.map((family) => `ip route add ${POD_NETWORKS[family]} via ${this.hosts[0]![family]}`),
    )
    shell(
      this.hosts[1]!,
      `ip link add eth1 up type veth peer name eth0 netns ${this.printer.namespace}`,
      'ip address add 192.168.7.1/24 dev eth1',
      'ip address add 2001:db8:7::1/64 dev eth1',
    )
    shell(
      this.printer,
      'sysctl -qw net.ipv6.conf.eth0.accept_dad=0',
      'ip link set eth0 up',
      `ip address add ${this.printer.ipv4}/24 dev eth0`,
      `ip address add ${this.printer.ipv6}/64 dev eth0`,
      'ip route add default via 192.168.7.1',
      'ip route add default via 2001:db8:7::1',
    )
  }

  configure(keys: Record<string, unknown>): void {
    const networks = { Network: POD_NETWORKS.ipv4, EnableIPv6: true, IPv6Network: POD_NETWORKS.ipv6 }
    writeConfig(this.#store, { ...networks, Backend: { Type: 'vxlan' }, ...keys })
  }

  /** Gives the daemons that start from now on the record of `join`, in a layer over /etc that only they see. */
  recordJoin(): void {
    const layer = temporaryDirectory()
    const changes = this.hosts.map(({ stateDirectory }) => ({ kind: 'node', target: stateDirectory }))
    mkdirSync(join(layer, 'flannelette'))
    writeFileSync(join(layer, 'flannelette/setup.json'), JSON.stringify({ role: 'external', changes }), { mode: 0o600 })
    const script = `mount -t overlay -o lowerdir=${layer}:/etc overlay /etc && exec "$0" "$@"`
    this.#prefix = ['unshare', '--mount', 'sh', '-c', script, ...this.#prefix]
  }

  startDaemon(index: number, flags: readonly string[]): RunningDaemon {
    const host = this.hosts[index]!
    this.daemons[index] = new RunningDaemon(host, [...this.#prefix, ...daemonArguments(host, flags)])
    return this.daemons[index]
  }

  /** Starts or restarts both daemons, and gives each node its pod. */
  async start(flags: readonly string[]): Promise<void> {
    await Promise.all(this.daemons.map((daemon) => daemon.end('SIGTERM')))
    await Promise.all(this.hosts.map((_, index) => this.startDaemon(index, flags).ready(1)))
    if (this.pods.length > 0) return
    for (const [index, daemon] of this.daemons.entries()) {
      const { subnet, ipv6Subnet } = daemon.status!.lease!
      const prefixes = { ipv4: subnet.replace('0/24', ''), ipv6: (ipv6Subnet ?? 'fd00:99::/64').replace('/64', '') }
      this.pods.push(addBridge(this.hosts[index]!.namespace, 'cni0', prefixes)(2))
    }
  }
}

/** Below the ports that Linux gives to clients. Each probe has another one, so that no tracked connection helps it. */
let nextPort = 5000
/** Milliseconds that a packet gets which must not arrive. */
const SILENCE_MS = 300
const DATAGRAM = new TextEncoder().encode('hello')

interface Probe {
  readonly from: Machine
  readonly to: Machine
  readonly family: Family
  /** The address that is called, if it is not that of `to`. */
  readonly via?: string
  readonly source?: string
}

function openProbe({ from, to, family, via = to[family], source }: Probe) {
  const port = nextPort++
  const server = NamespaceSocket.udp(to.namespace, { from: [to[family], port] })
  const client = NamespaceSocket.udp(from.namespace, { to: [via, port], ...(source && { from: [source, 0] }) })
  const arrives = async () => {
    client.writeNow(DATAGRAM)
    return (await server.readMany(1, SILENCE_MS)).length > 0
  }
  return { port, via, arrives }
}

/** Resolves with whether the kernel of the destination answers a SYN. No program listens there, so it refuses. */
async function isRefused({ from }: Probe, address: string, port: number, limitMs: number): Promise<boolean> {
  const socket = connectFrom(from.namespace, [address, port])
  socket.write('hello')
  try {
    const [error] = await once(socket, 'error', { signal: AbortSignal.timeout(limitMs) })
    return error.code === 'ECONNREFUSED'
  } catch {
    return false // the time is over
  } finally {
    socket.destroy()
  }
}

/** A datagram arrives, and a TCP connection gets its response. */
export async function expectOpen(what: string, probe: Probe): Promise<void> {
  const { port, via, arrives } = openProbe(probe)
  const message = `${what}, ${probe.family}`
  await expect.poll(arrives, { message: `UDP: ${message}` }).toBe(true)
  await expect.poll(() => isRefused(probe, via, port, 1000), { message: `TCP: ${message}` }).toBe(true)
}

/** No datagram arrives, and neither TCP nor a ping gets a response. */
export async function expectClosed(what: string, probe: Probe): Promise<void> {
  const { port, via, arrives } = openProbe(probe)
  const ping = attempt(['ping', '-c', '1', '-W', `${SILENCE_MS / 1000}`, via], { namespace: probe.from.namespace })
  const [udp, tcp, { exitCode }] = await Promise.all([arrives(), isRefused(probe, via, port, SILENCE_MS), ping])
  expect({ udp, tcp, ping: exitCode === 0 }, `${what}, ${probe.family}`).toEqual({
    udp: false,
    tcp: false,
    ping: false,
  })
}

/** Resolves with whether one of a few datagrams arrives, for a sender that can get no response. */
export async function datagramArrives(probe: Probe): Promise<boolean> {
  const { arrives } = openProbe(probe)
  return (await arrives()) || arrives()
}

/** What must hold with every backend and firewall program. */
export async function expectClosedNetwork(
  network: ClosedNetwork,
  families: readonly Family[] = FAMILIES,
): Promise<void> {
  const { hosts, pods, stranger, printer } = network
  for (const family of families) {
    const probe = (from: Machine, to: Machine) => ({ from, to, family })
    await expectOpen('pod to pod', probe(pods[0]!, pods[1]!))
    await expectOpen('node to its pod', probe(hosts[0]!, pods[0]!))
    await expectOpen('node to a remote pod', probe(hosts[1]!, pods[0]!))
    await expectOpen('pod to the LAN', probe(pods[0]!, stranger))
    await expectOpen("pod to its node's second card", probe(pods[1]!, printer))
    await Promise.all([
      expectClosed('stranger to a pod', probe(stranger, pods[0]!)),
      expectClosed('stranger to a remote pod', probe(stranger, pods[1]!)),
      expectClosed('second card to a pod', probe(printer, pods[1]!)),
      expectClosed('second card to a remote pod', probe(printer, pods[0]!)),
    ])
  }
}

// Nodes whose stand-in containers have a network: each is a namespace on a bridge, with a server that says who it is.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { inNamespace, run } from '../../../src/host/command.ts'
import { ip, ownNamespace } from '../host/own-namespace.ts'
import { PrivateHost, type Started } from '../host/private-host.ts'
import type { ContainerPlan } from './inspected.ts'
import { NamedNode, storeWith } from './named-node.ts'
import type { StandInContainer } from './stand-in-engine.ts'

/** No program has this address, so only a diverted query gets a response. */
export const ABSENT_SERVER = '203.0.113.53'
const NODE = [process.execPath, '--input-type=commonjs', '--eval']

/** Responds on port 80 of TCP and UDP with its name and the client's address. */
const SERVER = `
const name = process.argv[1]
const udp = dgram.createSocket('udp6', (_, { port, address }) => udp.send(name, port, address)).bind(80)
net.createServer((client) => client.on('error', () => {}).end(name + ' ' + client.remoteAddress.replace('::ffff:', '')))
  .listen(80, () => console.log('listening'))`

const CONNECT = `
const socket = net.connect({ host: process.argv[1], port: 80, timeout: +process.argv[2] }, () => socket.pipe(process.stdout))
socket.on('error', ({ code }) => console.log(code)).on('timeout', () => { console.log('ETIMEDOUT'); socket.destroy() })`

const RESOLVE = `
const [server, name, family] = process.argv.slice(1)
const resolver = new dns.promises.Resolver({ timeout: 10000, tries: 1 })
resolver.setServers([server])
resolver['resolve' + family](name).then((found) => console.log(found.sort().join(' ')), ({ code }) => console.log(code))`

/** A namespace from which a test asks. */
export class Client {
  readonly namespace: string

  constructor(namespace: string) {
    this.namespace = namespace
  }

  /** Resolves with the addresses, or with the code of the error. */
  resolve(name: string, server = ABSENT_SERVER, family = 4): Promise<string> {
    return this.evaluate(RESOLVE, server, name, `${family}`)
  }

  /** Resolves with the server's name and the address that it has seen, or with the code of the error. */
  connect(address: string, limitMs = 3000): Promise<string> {
    return this.evaluate(CONNECT, address, `${limitMs}`)
  }

  async evaluate(script: string, ...words: string[]): Promise<string> {
    return (await run([...NODE, script, ...words], { namespace: this.namespace })).trim()
  }

  /** The script ends with the test. */
  start(script: string, ...words: string[]): ChildProcess & { lines: string[] } {
    const [program, ...args] = inNamespace(this.namespace, [...NODE, script, ...words])
    const child = Object.assign(spawn(program!, args, { stdio: ['pipe', 'pipe', 'inherit'] }), {
      lines: [] as string[],
    })
    child.stdout.setEncoding('utf8').on('data', (text: string) => child.lines.push(...text.trim().split('\n')))
    const ended = once(child, 'exit')
    onTestFinished(async () => void (child.kill('SIGKILL') && (await ended)))
    return child
  }
}

export class BridgedContainer extends Client {
  readonly address: string
  readonly standIn: StandInContainer
  readonly #node: BridgedNode
  readonly #server: ChildProcess

  constructor(node: BridgedNode, namespace: string, plan: ContainerPlan & { address: string }) {
    super(namespace)
    this.#node = node
    this.address = plan.address
    this.#server = this.start(SERVER, `${plan.name}@${node.name}`)
    this.standIn = node.engine.run(plan, namespace)
  }

  async listening(): Promise<this> {
    await once(this.#server.stdout!, 'data')
    return this
  }

  /** Frees its address. */
  async stop(): Promise<void> {
    await this.#node.engine.stop(this.standIn)
    if (this.#server.kill('SIGKILL')) await once(this.#server, 'exit')
    ip('-n', this.namespace, 'link', 'del', 'eth0')
  }

  async remove(): Promise<void> {
    if (this.standIn.process !== null) await this.stop()
    await this.#node.engine.remove(this.standIn)
  }
}

export class BridgedNode extends NamedNode {
  service!: Started
  #ports = 0

  /** The host's own programs. */
  get host(): Client {
    return new Client(this.machine.namespace)
  }

  /** @param variables replace those that lead to the stand-in engine */
  async serve(variables?: string[]): Promise<void> {
    this.service = await this.startNames(variables)
    expect(this.service.output.stderr).toContain('serving the names')
  }

  async addBridge(): Promise<void> {
    await this.machine.sh(`ip link add docker-flannel address 02:00:00:00:00:01 up type bridge
      ip address add ${this.#prefixAt(129)} dev docker-flannel`)
  }

  /** @param index the last part of its address, from 130 */
  async run(plan: ContainerPlan, index: number): Promise<BridgedContainer> {
    const namespace = ownNamespace()
    // The address decides the MAC address, as with Docker, so that no neighbour entry is stale.
    const mac = `02:42:00:00:00:${index.toString(16)}`
    const port = ['link', 'add', `port${this.#ports++}`, 'master', 'docker-flannel', 'up', 'type', 'veth']
    ip('-n', this.machine.namespace, ...port, 'peer', 'name', 'eth0', 'address', mac, 'netns', namespace)
    ip('-n', namespace, 'address', 'add', ...this.#prefixAt(index).split(' '), 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up', 'mtu', '1400')
    ip('-n', namespace, 'route', 'add', 'default', 'via', this.addressAt(129))
    return new BridgedContainer(this, namespace, { ...plan, address: this.addressAt(index) }).listening()
  }

  #prefixAt(index: number): string {
    return this.address.includes(':') ? `${this.addressAt(index)}/120 nodad` : `${this.addressAt(index)}/25`
  }
}

/** Returns hosts on one link. Their default route leads to a router that forwards nothing. */
export async function hostsOnLink(count: number): Promise<{ hosts: PrivateHost[]; router: string }> {
  const router = ownNamespace()
  ip('-n', router, 'link', 'add', 'lan', 'up', 'type', 'bridge')
  ip('-n', router, 'address', 'add', '192.0.2.254/24', 'dev', 'lan')
  const hosts = Array.from({ length: count }, async (_, index) => {
    const namespace = ownNamespace()
    const port = ['link', 'add', `port${index}`, 'master', 'lan', 'up', 'type', 'veth']
    ip('-n', router, ...port, 'peer', 'name', 'eth0', 'netns', namespace)
    ip('-n', namespace, 'address', 'add', `192.0.2.${index + 1}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'address', 'add', `2001:db8::${index + 1}/64`, 'dev', 'eth0', 'nodad')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    ip('-n', namespace, 'route', 'add', 'default', 'via', '192.0.2.254')
    await expect.poll(() => ip('-n', namespace, 'link', 'show', 'eth0')).toContain('state UP')
    return PrivateHost.inNamespace(namespace)
  })
  return { hosts: await Promise.all(hosts), router }
}

export async function startBridged(machine: PrivateHost, name: string, store: string): Promise<BridgedNode> {
  const node = await new BridgedNode(machine, name).start(store, 'docker', '--ip-masq')
  await node.addBridge()
  return node
}

/** Starts a node with its name service for each name. */
export async function startNamedNetwork<const Names extends readonly string[]>(
  names: Names,
  store = storeWith({ Type: 'vxlan' }),
) {
  const { hosts, router } = await hostsOnLink(names.length)
  const nodes = await Promise.all(names.map((name, index) => startBridged(hosts[index]!, name, store)))
  await Promise.all(nodes.map((node) => node.serve()))
  return { nodes: nodes as { [Index in keyof Names]: BridgedNode }, router, store }
}

// A Kubernetes cluster without a pod network, in namespaces of this machine: the control plane on the host `control`, and
// by default two nodes with containerd, the kubelet and kube-proxy. It has no route out, and no cluster DNS.

import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { get as httpGet } from 'node:http'
import { text } from 'node:stream/consumers'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { type CommandResult, run } from '../../../src/host/command.ts'
import {
  HOST_ADDRESS,
  type HostName,
  listed,
  NODE_NETWORK,
  NODES,
  type NodeName,
  OUTSIDE,
  POD_NETWORK,
} from './addresses.ts'
import { type ClusterSettings, configure } from './configuration.ts'
import { Host } from './host.ts'
import { IMAGES, imageArchives, PROGRAMS, SCRIPTS, SHARED_FOLDERS } from './images.ts'
import { PATIENCE_MS, until } from './until.ts'
import { sweep, Workspace } from './workspace.ts'

export type ClusterOptions = Partial<ClusterSettings>

const DEFAULTS: ClusterSettings = {
  families: ['ipv4'],
  nodes: NODES,
  podNetwork: POD_NETWORK,
  proxyMode: 'iptables',
  iptables: 'nft',
  withRelease: false,
}

export class Cluster {
  readonly #settings: ClusterSettings
  readonly #archives: readonly string[]
  readonly #workspace: Workspace
  readonly #hosts = new Map<HostName, Host>()
  #boots = 0

  private constructor(settings: ClusterSettings) {
    this.#settings = settings
    this.#archives = imageArchives(settings.withRelease)
    this.#workspace = new Workspace()
  }

  /** Resolves when all Nodes are registered. They are not ready until a pod network is installed. */
  static async up(options: ClusterOptions = {}): Promise<Cluster> {
    await sweep()
    const cluster = new Cluster({ ...DEFAULTS, ...options })
    try {
      await cluster.#start()
    } catch (error) {
      const logs = await cluster.logs()
      await cluster.down()
      throw new Error(`the cluster did not start: ${error}\n${logs}`)
    }
    return cluster
  }

  /** Holds the logs in log/, and the disk of each node under its name. All hosts see it; `down` removes it. */
  get folder(): string {
    return this.#workspace.folder
  }

  get families(): readonly IpFamily[] {
    return this.#settings.families
  }

  get nodes(): readonly NodeName[] {
    return this.#settings.nodes
  }

  async down(): Promise<void> {
    await Promise.all([...this.#hosts.keys()].map((name) => this.powerOff(name)))
    await this.#workspace.remove()
  }

  /** Runs a program on a host, whatever its exit code is. */
  tryOn(host: HostName, argv: readonly string[], input?: string): Promise<CommandResult> {
    return this.#host(host).attempt(argv, input)
  }

  /** Runs a program that must succeed on a host, and returns its output. */
  async on(host: HostName, argv: readonly string[], input?: string): Promise<string> {
    const { exitCode, stdout, stderr } = await this.tryOn(host, argv, input)
    if (exitCode !== 0) throw new Error(`\`${argv.join(' ')}\` failed on ${host} with ${exitCode}: ${stderr}${stdout}`)
    return stdout
  }

  /** Starts a program that ends with its host. */
  startOn(host: HostName, argv: readonly string[]): void {
    this.#host(host).start(argv, `${this.folder}/log/${host}-${argv[0]}.log`)
  }

  /** Sends a signal to the one process of a host that runs `program`. The search sees no other host. */
  async signal(host: HostName, program: string, signal: NodeJS.Signals): Promise<void> {
    const pid = await this.on(host, ['pgrep', '--exact', program])
    await this.on(host, ['kill', `-${signal}`, pid.trim()])
  }

  kubectl(words: readonly string[], input?: string): Promise<string> {
    return this.on('control', ['env', `--chdir=${process.cwd()}`, 'kubectl', ...words], input)
  }

  helm(words: readonly string[]): Promise<string> {
    return this.on('control', ['env', `--chdir=${process.cwd()}`, 'helm', ...words])
  }

  // biome-ignore lint/suspicious/noExplicitAny: the caller knows the kind of the object
  async get<T = any>(words: readonly string[]): Promise<T> {
    return JSON.parse(await this.kubectl(['get', ...words, '--output=json']))
  }

  /** Returns the API server's answer to a GET. Use it to poll: each start of kubectl costs as much as a hundred requests. */
  async read(path: string): Promise<string> {
    const signal = AbortSignal.timeout(PATIENCE_MS)
    const [response] = await once(httpGet({ socketPath: this.#apiSocket, path, agent: false, signal }), 'response')
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`GET ${path} failed with ${response.statusCode}: ${body}`)
    return body
  }

  /** Returns the folder in the machine's /proc through which the files and namespaces of a host are reached. */
  procOf(host: HostName): string {
    return `/proc/${this.#host(host).pid}`
  }

  /** Cuts the power. A node keeps its disk. */
  async powerOff(host: HostName): Promise<void> {
    await this.#hosts.get(host)?.powerOff()
    this.#hosts.delete(host)
  }

  /** The API server shows the pods of the last boot as ready until the kubelet has reported. */
  async powerOn(node: NodeName): Promise<void> {
    await this.#bootNode(node)
    this.#startKubelet(node)
  }

  /** Returns the last lines of each program of the cluster. */
  logs(): Promise<string> {
    return run(['sh', '-c', 'tail -n 12 "$0"/log/* | cut -c 1-300', this.folder])
  }

  get #apiSocket(): string {
    return `${this.folder}/api.sock`
  }

  async #start(): Promise<void> {
    mkdirSync(`${this.folder}/log`)
    const { etcd, apiServer, controllers } = configure(this.folder, this.#settings)
    await this.#bootControl()
    this.startOn('control', etcd)
    this.startOn('control', apiServer)
    this.startOn('control', ['kubectl', 'proxy', `--unix-socket=${this.#apiSocket}`])
    for (const node of this.nodes) await this.#bootNode(node)
    await until('the API server', () => this.read('/readyz'))
    for (const controller of controllers) this.startOn('control', controller)
    for (const node of this.nodes) this.#startKubelet(node)
    await until('the controllers', () => this.read('/api/v1/namespaces/default/serviceaccounts/default'))
    for (const node of this.nodes) await until(`the Node ${node}`, () => this.read(`/api/v1/nodes/${node}`))
  }

  async #bootControl(): Promise<void> {
    await this.#boot('control', ['bash', '-c', 'sleep infinity & wait'])
    const commands = [
      'link set lo up',
      // Without an address of its own, a bridge changes its MAC address with its ports.
      'link add switch up address 02:00:00:00:00:01 type bridge',
      ...this.families.flatMap((family) => [
        addAddress('control', family, 'switch'),
        `address add ${OUTSIDE[family]} dev lo`,
      ]),
    ]
    await this.#ip('control', commands)
  }

  async #bootNode(node: NodeName): Promise<void> {
    // The kernel removes the cable and the cgroups of an earlier boot late, so each boot has its own names.
    const boot = `${node}-${++this.#boots}`
    mkdirSync(`${this.folder}/${node}`, { recursive: true })
    const { pid } = await this.#boot(node, [
      'env',
      `NODE_CGROUPS=${this.#workspace.makeCgroups(boot).join(' ')}`,
      `SHARED_FOLDERS=${SHARED_FOLDERS.join('\n')}`,
      `CURRENT_IMAGE=${IMAGES.current}`,
      `NEXT_IMAGE=${IMAGES.next}`,
      ...['bash', `${SCRIPTS}/node-init.sh`, this.folder, node],
      ...[listed(HOST_ADDRESS[node], this.families), this.#settings.iptables, ...this.#archives],
    ])
    const mac = `02:00:00:00:00:1${this.nodes.indexOf(node) + 1}`
    await this.#ip('control', [`link add ${boot} up master switch type veth peer eth0 address ${mac} netns ${pid}`])
    await this.#ip(node, [
      'link set eth0 up',
      ...this.families.flatMap((family) => [
        addAddress(node, family, 'eth0'),
        `route add default via ${HOST_ADDRESS.control[family]}`,
      ]),
    ])
  }

  #startKubelet(node: NodeName): void {
    writeFileSync(`${this.folder}/${node}/connected`, '')
  }

  async #boot(name: HostName, init: readonly string[]): Promise<Host> {
    if (this.#hosts.has(name)) throw new Error(`${name} runs already`)
    const environment = [
      `PATH=${PROGRAMS}:/usr/sbin:/usr/bin:/sbin:/bin`,
      `HOME=${this.folder}`,
      `KUBECONFIG=${this.folder}/admin.kubeconfig`,
      // Programs in Go collect garbage a quarter as often as by default.
      'GOGC=400',
    ]
    const host = await Host.boot(init, environment, `${this.folder}/log/${name}.log`)
    this.#hosts.set(name, host)
    return host
  }

  /** Enters only the network of the host: process ids are the machine's, and a node may still be mounting. */
  async #ip(host: HostName, commands: readonly string[]): Promise<void> {
    await run(['nsenter', `--net=${this.procOf(host)}/ns/net`, 'ip', '-batch', '-'], { input: commands.join('\n') })
  }

  #host(name: HostName): Host {
    const host = this.#hosts.get(name)
    if (host === undefined) throw new Error(`${name} does not run`)
    return host
  }
}

function addAddress(host: HostName, family: IpFamily, device: string): string {
  const length = NODE_NETWORK[family].split('/')[1]
  return `address add ${HOST_ADDRESS[host][family]}/${length} dev ${device}${family === 'ipv6' ? ' nodad' : ''}`
}

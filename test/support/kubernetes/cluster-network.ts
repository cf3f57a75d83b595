// Hosts on one underlay whose daemons keep their leases in an API server. They reach it through a relay, which has the faults
// of a network.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Server, type Socket } from 'node:net'
import { expect, onTestFinished } from 'vitest'
import { attempt, inNamespace } from '../../../src/host/command.ts'
import { CONFIG, Underlay } from '../etcd/etcd-network.ts'
import { CLIENT_PORT } from '../etcd/etcd-server.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { DAEMON_FLAGS, flannelette, type Host, RunningDaemon } from '../lab/daemon-under-test.ts'
import { API_ADDRESS, type ApiServer } from './api-server.ts'
import { nodeObject } from './objects.ts'

/** Passes a listener in its network namespace to its parent. */
const LISTEN = `const server = net.createServer().listen(${CLIENT_PORT}, () => process.send('', server, () => process.exit()))`

/** A host, and the name of its Node. */
export type ClusterHost = Host & { readonly name: string }

/** Call inside a test. */
export class ClusterNetwork {
  readonly underlay = new Underlay()
  readonly url = `https://${API_ADDRESS}:${CLIENT_PORT}`
  readonly netConfigPath = `${temporaryDirectory()}/net-conf.json`
  readonly kubeconfig: string
  /** Each request of a daemon is one connection. */
  connections = 0
  /** The value of `--iface` for the daemons that start later; `null` leaves the flag out. */
  iface: string | null = 'eth0'
  /** New connections wait for this promise. */
  admission: Promise<unknown> = Promise.resolve()
  readonly #server: ApiServer
  readonly #sockets = new Set<Socket>()

  static async around(server: ApiServer, config = CONFIG): Promise<ClusterNetwork> {
    const network = new ClusterNetwork(server)
    writeFileSync(network.netConfigPath, config)
    const [program, ...words] = inNamespace(network.underlay.place(101).namespace, [process.execPath, '-e', LISTEN])
    const [, listener] = (await once(
      spawn(program!, words, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] }),
      'message',
    )) as [string, Server]
    listener.on('connection', (client) => void network.#relay(client))
    onTestFinished(() => {
      listener.close()
      network.cut()
    })
    return network
  }

  private constructor(server: ApiServer) {
    this.#server = server
    this.kubeconfig = server.kubeconfig(this.url)
  }

  /** The host 192.0.2.<last> and, unless `podCidrs` is `null`, its Node. */
  async host(last: number, podCidrs: readonly string[] | null = [`10.244.${last}.0/24`]): Promise<ClusterHost> {
    const name = `node${last}`
    if (podCidrs !== null) await this.#server.create(nodeObject(name, podCidrs))
    return { ...this.underlay.host(last), store: 'kubernetes', name }
  }

  /** The flags that flanneld and flannelette share. */
  flags({ subnetFile }: Host): string[] {
    const files = [
      `--kubeconfig-file=${this.kubeconfig}`,
      `--net-config-path=${this.netConfigPath}`,
      `--subnet-file=${subnetFile}`,
    ]
    return ['--kube-subnet-mgr', ...(this.iface === null ? [] : [`--iface=${this.iface}`]), ...files]
  }

  start(host: ClusterHost, more: readonly string[] = [], variables: readonly string[] = []): RunningDaemon {
    const words = flannelette(
      'run',
      ...this.flags(host),
      `--state-dir=${host.stateDirectory}`,
      ...DAEMON_FLAGS,
      ...more,
    )
    return new RunningDaemon(host, ['env', `NODE_NAME=${host.name}`, ...variables, ...words])
  }

  /** Two daemons that know each other. */
  async twoNodes() {
    const first = await this.host(1)
    const second = await this.host(2)
    const one = this.start(first)
    const two = this.start(second)
    await Promise.all([one.ready(1), two.ready(1)])
    return { first, second, one, two }
  }

  /** Closes all connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** The present connections stay open, and carry nothing more. */
  silence(): void {
    for (const socket of this.#sockets) socket.unpipe().pause()
  }

  async #relay(client: Socket): Promise<void> {
    const track = (socket: Socket) => this.#sockets.add(socket.on('close', () => this.#sockets.delete(socket)))
    this.connections += 1
    track(client.on('error', () => {}))
    await this.admission
    const upstream = connect(this.#server.files.port, '127.0.0.1').on('error', () => client.destroy())
    track(upstream)
    client
      .on('close', () => upstream.destroy())
      .pipe(upstream)
      .pipe(client)
  }
}

/** Waits until `from` gets an answer from the address. */
export async function expectPing(from: { readonly namespace: string }, address: string): Promise<void> {
  const ping = async () => (await attempt(['ping', '-c', '1', '-W', '1', address], from)).exitCode
  await expect.poll(ping).toBe(0)
}

/** Runs a command of our program for the daemon of a host. Resolves with its output in one line, and its exit code. */
export async function commandOn(host: Host, ...words: string[]) {
  const files = words[0] === 'doctor' ? ['--subnet-file', host.subnetFile] : []
  const argv = flannelette(...words, '--state-dir', host.stateDirectory, ...files)
  const { stdout, stderr, exitCode } = await attempt(argv, { namespace: host.namespace, timeoutMs: 60_000 })
  return { exitCode, output: (stdout + stderr).replace(/\s+/g, ' ') }
}

// A real etcd: one member or several, on loopback or in network namespaces, with TLS and users if needed. Its data are in
// memory, so that tests do not wait for disks.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { onTestFinished } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import { until } from '../until.ts'

const START_LIMIT_MS = 60_000
/** Time limits of etcdctl, for a running server and for a probe. */
export const COMMAND_LIMITS = ['--command-timeout=20s', '--dial-timeout=10s']
const PROBE_LIMITS = ['--command-timeout=2s', '--dial-timeout=1s']
/** Ports below those that the kernel gives to connections (ip_local_port_range); each process uses a part of them. */
const FIRST_FREE_PORT = 10_000
const FREE_PORTS = 20_000
const PORTS_OF_A_PROCESS = 100
/**
 * Client port of servers in namespaces, different for each test file: files run at the same time with the same addresses, and
 * a machine refuses a second daemon with the same address in the same store, which is known by its address and port.
 */
export const CLIENT_PORT = 20_000 + (process.pid % 10_000)

export interface TlsFiles {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export interface EtcdOptions {
  readonly name?: string
  /** Network namespace; default that of the test. */
  readonly namespace?: string
  readonly address?: string
  /** Default a free one. */
  readonly clientPort?: number
  /** Default a free one. */
  readonly peerPort?: number
  /** `name=http://address:port` of every member; default this member alone. */
  readonly cluster?: string
  readonly tls?: TlsFiles
  /** Clients must show a certificate of the CA. */
  readonly clientAuth?: boolean
  /** False: the server has no CA for clients, and asks for no certificate. */
  readonly trustsClients?: boolean
  readonly more?: readonly string[]
}

export class EtcdServer {
  readonly url: string
  readonly name: string
  readonly #argv: readonly string[]
  readonly #options: EtcdOptions
  readonly #directory: string
  #child: ChildProcess | null = null
  #output = ''

  private constructor(options: EtcdOptions & { clientPort: number; peerPort: number }) {
    const { address = '127.0.0.1', tls, clientPort, peerPort } = options
    this.#options = options
    this.name = options.name ?? 'one'
    this.#directory = mkdtempSync('/dev/shm/flannelette-etcd-')
    this.url = `${tls === undefined ? 'http' : 'https'}://${address}:${clientPort}`
    const peer = `http://${address}:${peerPort}`
    this.#argv = [
      'etcd',
      `--name=${this.name}`,
      `--data-dir=${this.#directory}`,
      '--logger=zap',
      '--log-level=warn',
      `--listen-client-urls=${this.url}`,
      `--advertise-client-urls=${this.url}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=${options.cluster ?? `${this.name}=${peer}`}`,
      ...(tls === undefined ? [] : ['--cert-file', tls.cert, '--key-file', tls.key]),
      ...(tls === undefined || options.trustsClients === false ? [] : ['--trusted-ca-file', tls.ca]),
      ...(options.clientAuth === true ? ['--client-cert-auth'] : []),
      ...(options.more ?? []),
    ]
  }

  /** Starts a member, which answers only when most of its cluster runs. The caller stops it. */
  static async launch(options: EtcdOptions = {}): Promise<EtcdServer> {
    const clientPort = options.clientPort ?? (await freePort())
    const peerPort = options.peerPort ?? (await freePort())
    const server = new EtcdServer({ ...options, clientPort, peerPort })
    server.run()
    return server
  }

  /** A member that answers, stopped at the end of the test. */
  static async inTest(options: EtcdOptions = {}): Promise<EtcdServer> {
    const server = await EtcdServer.start(options)
    onTestFinished(() => server.stop())
    return server
  }

  /** A member that answers. The caller stops it. */
  static async start(options: EtcdOptions = {}): Promise<EtcdServer> {
    const server = await EtcdServer.launch(options)
    try {
      await server.ready()
      return server
    } catch (error) {
      await server.stop()
      throw error
    }
  }

  get pid(): number {
    return this.#child?.pid ?? 0
  }

  /** Exit code or signal, and the end of its log, if the process has ended without `end`; otherwise `null`. */
  get crash(): string | null {
    const cause = this.#child?.signalCode ?? this.#child?.exitCode ?? null
    return cause === null ? null : `the etcd member ${this.name} has ended with ${cause}: ${this.#output}`
  }

  /** Starts the process with the data that it has stored before. */
  run(): void {
    const argv = this.#at(this.#argv)
    this.#child = spawn(argv[0]!, argv.slice(1), { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#output = (this.#output + text).slice(-4000)
    })
  }

  async ready(): Promise<void> {
    const hasEnded = () => this.#child?.exitCode !== null
    const isReady = () => {
      try {
        this.#ask(PROBE_LIMITS, 'endpoint', 'health')
        return true
      } catch (error) {
        // It requires a user or a certificate, so it runs.
        return /user name|certificate/.test(String((error as { stderr?: unknown }).stderr))
      }
    }
    await until(() => hasEnded() || isReady(), { what: 'etcd', limitMs: START_LIMIT_MS, intervalMs: 30 })
    if (hasEnded()) throw new Error(`etcd ended: ${this.#output}`)
  }

  /** Runs etcdctl against this member and returns its output. */
  ctl(...words: string[]): string {
    return this.#ask(COMMAND_LIMITS, ...words)
  }

  #ask(limits: readonly string[], ...words: string[]): string {
    const { tls } = this.#options
    const trust = tls === undefined ? [] : ['--cacert', tls.ca, '--cert', tls.cert, '--key', tls.key]
    const argv = this.#at(['etcdctl', '--endpoints', this.url, ...limits, ...trust, ...words])
    const env = { ...process.env, ETCDCTL_API: '3' }
    return execFileSync(argv[0]!, argv.slice(1), { encoding: 'utf8', env, stdio: ['ignore', 'pipe', 'pipe'] })
  }

  /** The value of a key; empty when it does not exist. */
  value(key: string): string {
    return this.ctl('get', '--print-value-only', key).trimEnd()
  }

  /** The etcd lease of a key, in the notation of etcdctl. Numbers of this size need more than JSON.parse. */
  leaseId(key: string): string {
    return BigInt(/"lease":(\d+)/.exec(this.ctl('get', key, '-w', 'json'))?.[1] ?? 0).toString(16)
  }

  /** Seconds until the etcd lease of a key ends. */
  secondsLeft(key: string): number {
    return Number(/remaining\((\d+)s\)/.exec(this.ctl('lease', 'timetolive', this.leaseId(key)))?.[1])
  }

  /** The revision of the whole store. */
  get revision(): number {
    const [status] = JSON.parse(this.ctl('endpoint', 'status', '-w', 'json')) as {
      Status: { header: { revision: number } }
    }[]
    return status!.Status.header.revision
  }

  freeze(): void {
    process.kill(this.pid, 'SIGSTOP')
  }

  thaw(): void {
    process.kill(this.pid, 'SIGCONT')
  }

  /** Ends the process; its data stay. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child
    if (child === null) return
    this.#child = null
    if (child.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGCONT')
    child.kill(signal)
    await once(child, 'exit')
  }

  /** Starts again from a file of `etcdctl snapshot save`, or without any data. The cluster id stays the same. */
  async restore(snapshot: string | null): Promise<void> {
    await this.stop()
    const member = this.#argv.filter((word) => /^--(name|data-dir|initial-)/.test(word))
    if (snapshot !== null) this.ctl('snapshot', 'restore', snapshot, ...member)
    this.run()
    await this.ready()
  }

  async stop(): Promise<void> {
    await this.end()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  #at(words: readonly string[]): readonly string[] {
    return this.#options.namespace === undefined ? words : inNamespace(this.#options.namespace, words)
  }
}

/** Starts a cluster with a member at each place. */
export async function startCluster(
  places: readonly { readonly namespace?: string; readonly address: string }[],
): Promise<EtcdServer[]> {
  const members = await Promise.all(
    places.map(async (place, index) => ({
      ...place,
      name: `m${index}`,
      clientPort: place.namespace === undefined ? await freePort() : CLIENT_PORT,
      peerPort: place.namespace === undefined ? await freePort() : 2380,
    })),
  )
  const cluster = members.map(({ name, address, peerPort }) => `${name}=http://${address}:${peerPort}`).join(',')
  const servers = await Promise.all(members.map((member) => EtcdServer.launch({ ...member, cluster })))
  await Promise.all(servers.map((server) => server.ready()))
  return servers
}

let portsGiven = 0
let firstOwnPort: Promise<number> | undefined

/** Claims a range of ports by an abstract socket, which the kernel frees when this process ends. */
async function claimPortRange(): Promise<number> {
  for (let first = FIRST_FREE_PORT; first < FIRST_FREE_PORT + FREE_PORTS; first += PORTS_OF_A_PROCESS) {
    if (await isListening(createServer().listen(`\0test-ports-${first}`).unref())) return first
  }
  throw new Error('other test processes have all ranges of ports')
}

async function isListening(server: ReturnType<typeof createServer>): Promise<boolean> {
  try {
    await once(server, 'listening')
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return false
    throw error
  }
}

/** A TCP port of loopback without a listener that no connection and no other test process uses. */
export async function freePort(): Promise<number> {
  firstOwnPort ??= claimPortRange()
  const first = await firstOwnPort
  for (;;) {
    const port = first + (portsGiven++ % PORTS_OF_A_PROCESS)
    const server = createServer().listen(port, '127.0.0.1')
    if (!(await isListening(server))) continue
    server.close()
    await once(server, 'close')
    return port
  }
}

// Daemons outside a lab: hosts as network namespaces with an underlay, a store and a state directory, and
// `flannelette run` in them.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as immediate } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { withRemedy } from '../../../src/base/errors.ts'
import { mainProgram } from '../../../src/base/own-program.ts'
import { TAP_PREFIX } from '../../../src/daemon/backend/userspace/tunnel-gso-blockers.ts'
import { inNamespace } from '../../../src/host/command.ts'
import { kernelHasIpv6 } from '../../../src/host/sysctl.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { inNetwork } from '../host/namespace-socket.ts'
import { ip, joinedNamespaces, linesOf } from '../host/own-namespace.ts'
import { temporaryDirectory, temporaryDirectoryInMemory } from '../host/temporary-directory.ts'
import { until } from '../until.ts'

export const CONFIG = { Network: '10.244.0.0/16', Backend: { Type: 'vxlan', VNI: 1 } }
/** Flags for every daemon under test, from the variable of this name: `DAEMON_FLAGS=--tunnel-gso npm test -- FILE`. */
export const DAEMON_FLAGS: readonly string[] = process.env.DAEMON_FLAGS?.match(/\S+/g) ?? []

/** Returns whether a log line only says that one of DAEMON_FLAGS does not apply to this daemon. */
export function isAboutAddedFlag(line: string): boolean {
  const names = DAEMON_FLAGS.map((flag) => flag.replace(/^--|=.*/g, ''))
  return names.some((name) => line.includes(`"--${name} has no effect`) || line.includes(`"${name} is not used: `))
}

/** The argument vector of our program. */
export function flannelette(...args: string[]): string[] {
  return [process.execPath, mainProgram(), ...args]
}

/** Runs a command with an empty /run: all tests share the registry, and `cleanup` lists every killed daemon in it. */
export function withEmptyRegistry(argv: readonly string[]): string[] {
  return ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs tmpfs /run && exec "$0" "$@"', ...argv]
}

export interface Host {
  readonly namespace: string
  /** IPv4 address of its `eth0`. */
  readonly address: string
  readonly store: string
  readonly stateDirectory: string
  readonly subnetFile: string
}

/** Two hosts on one underlay that share a store. Call inside a test. */
export function twoHosts(): [Host, Host] {
  const directory = temporaryDirectory()
  const states = temporaryDirectoryInMemory()
  const store = join(directory, 'store')
  mkdirSync(store)
  writeConfig(store, CONFIG)
  const [first, second] = joinedNamespaces().map((namespace, index) => ({
    namespace,
    address: `192.0.2.${index + 1}`,
    store,
    stateDirectory: join(states, `state${index}`),
    subnetFile: join(directory, `subnet${index}.env`),
  }))
  return [first!, second!]
}

export function writeConfig(store: string, config: unknown): void {
  writeFileSync(join(store, 'config'), JSON.stringify(config))
}

/** The same host for a second daemon, which has other files. */
export function secondDaemonOn(host: Host, name = 'second'): Host {
  return { ...host, stateDirectory: `${host.stateDirectory}-${name}`, subnetFile: `${host.subnetFile}-${name}` }
}

/** The same host as a node of another network, with another store. */
export function nodeOfNetwork(host: Host, name: string, config: unknown): Host {
  const store = join(host.store, name)
  mkdirSync(store, { recursive: true })
  writeConfig(store, config)
  return { ...secondDaemonOn(host, name), store }
}

/** The argument vector of a daemon on this host, with more arguments at the end. These may name another interface, or an etcd. */
export function daemonArguments(
  host: Pick<Host, 'store' | 'stateDirectory' | 'subnetFile'>,
  more: readonly string[] = [],
): string[] {
  const store = more.includes('--etcd-endpoints') ? [] : ['--store', `file:${host.store}`]
  const iface = more.includes('--iface') ? [] : ['--iface', 'eth0'] // each --iface adds a candidate
  const files = ['--state-dir', host.stateDirectory, '--subnet-file', host.subnetFile]
  return flannelette('run', ...store, ...iface, ...files, ...DAEMON_FLAGS, ...more)
}

/** Prepares a host as the manual says: a node that does not forward is degraded. */
export function enableForwarding(namespace: string): void {
  inNetwork(namespace, () => {
    writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
    if (kernelHasIpv6()) writeFileSync('/proc/sys/net/ipv6/conf/all/forwarding', '1')
  })
}

export class RunningDaemon {
  readonly #child: ChildProcess
  readonly #exited: Promise<number>
  readonly #host: Host
  #output = ''

  /** Starts the command in the host's namespace; it is killed at the end of the test at the latest. */
  constructor(host: Host, argv: readonly string[]) {
    const [program, ...args] = inNamespace(host.namespace, argv)
    this.#host = host
    enableForwarding(host.namespace)
    this.#child = spawn(program!, args, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#exited = once(this.#child, 'close').then(([code]) => code as number)
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#output += text
    })
    onTestFinished(async () => {
      this.#child.kill('SIGKILL')
      await this.#exited
    })
  }

  get pid(): number {
    return this.#child.pid!
  }

  /** Everything that it has written to stderr. */
  get output(): string {
    return this.#output
  }

  /** Messages to the operator: lines of stderr that are not log records, and the message of a fatal one. */
  get messages(): string[] {
    const lines = this.#output.split('\n').filter((line) => line !== '')
    return lines.flatMap((line) => {
      if (!line.startsWith('{')) return [line]
      if (!line.startsWith('{"level":"fatal"')) return []
      const { msg, remedy } = JSON.parse(line) as { readonly msg: string; readonly remedy: string }
      return [withRemedy(msg, remedy)]
    })
  }

  /** Warnings and errors of the log, without the one about a missing module of this machine's kernel. */
  get warnings(): string[] {
    const lines = this.#output.split('\n').filter((line) => /^\{"level":"(warn|error)"/.test(line))
    return lines.filter((line) => !line.includes('"event":"bridge-netfilter-missing"') && !isAboutAddedFlag(line))
  }

  get status(): DaemonStatus | null {
    try {
      const status = JSON.parse(readFileSync(join(this.#host.stateDirectory, 'status.json'), 'utf8')) as DaemonStatus
      return status.pid === this.pid ? status : null
    } catch {
      return null
    }
  }

  /** Its overlay address; empty before it has one. */
  get overlayAddress(): string {
    return this.status?.node?.overlayAddress ?? ''
  }

  /** Waits until it forwards and knows so many peers. */
  async ready(peers: number): Promise<void> {
    const peersOfReady = () => {
      if (this.#child.exitCode !== null) throw new Error(`the daemon ended: ${this.#output}`)
      return this.status?.state === 'ready' ? this.status.peers.length : -1
    }
    await this.started()
    await expect.poll(peersOfReady).toBe(peers)
    // The log records of this state are in the pipe; one turn of the event loop reads them.
    for (let phase = 0; phase < 2; phase++) await immediate()
  }

  /** Waits for its first status. */
  async started(): Promise<void> {
    const isOver = () => this.status !== null || this.#child.exitCode !== null
    await until(isOver, { what: 'the first status', intervalMs: 50 })
    expect(this.status, this.#output).not.toBeNull()
  }

  /** Resolves as soon as it has logged the event. @throws Error when it ends before */
  async logged(event: string): Promise<void> {
    while (!this.#output.includes(`"event":"${event}"`)) {
      const next = await Promise.race([once(this.#child.stderr!, 'data'), this.#exited])
      if (!Array.isArray(next)) throw new Error(`the daemon ended without ${event}: ${this.#output}`)
    }
  }

  /** Exit code, once it has ended. */
  exited(): Promise<number> {
    return this.#exited
  }

  /** Sends a signal and waits for the end: exit code and milliseconds. */
  async end(signal: NodeJS.Signals): Promise<{ exitCode: number; milliseconds: number }> {
    const start = performance.now()
    this.#child.kill(signal)
    const exitCode = await this.#exited
    return { exitCode, milliseconds: performance.now() - start }
  }
}

export function startDaemon(host: Host, more: readonly string[] = []): RunningDaemon {
  return new RunningDaemon(host, daemonArguments(host, more))
}

/** Starts a daemon and waits until it forwards and knows so many peers. */
export async function readyDaemon(host: Host, peers: number, more: readonly string[] = []): Promise<RunningDaemon> {
  const daemon = startDaemon(host, more)
  await daemon.ready(peers)
  return daemon
}

/** Starts a daemon on each host and waits until each knows the others. */
export async function runDaemons(hosts: readonly Host[], more: readonly string[] = []): Promise<RunningDaemon[]> {
  const daemons = hosts.map((host) => startDaemon(host, more))
  await Promise.all(daemons.map((daemon) => daemon.ready(hosts.length - 1)))
  return daemons
}

/** The kind of a device and the settings of that kind. */
export function linkKindOf({ namespace }: Host, device = 'flannel.1'): { readonly info_kind: string } {
  const shown = ip('-n', namespace, '-json', '-details', 'link', 'show', device)
  return (JSON.parse(shown) as [{ linkinfo: { info_kind: string } }])[0].linkinfo
}

/**
 * Devices, addresses, IPv4 routes and subnet.env of a host. Operational states are left out: a device that was just made
 * does not have its own yet. So is the TAP of tunnel GSO, which belongs to a process and follows its traffic.
 */
export function networkStateOf(host: Host) {
  const lines = (...args: string[]) => {
    const states = / (UNKNOWN|UP|DOWN|LOWERLAYERDOWN|linkdown)\b/g
    return linesOf(ip('-n', host.namespace, ...args).replace(states, '')).filter((line) => !line.startsWith(TAP_PREFIX))
  }
  return {
    links: lines('-br', 'link', 'show').map((line) => line.split(' ')[0] ?? ''),
    addresses: lines('-4', '-br', 'address', 'show'),
    routes: lines('-4', 'route', 'show'),
    subnetFile: isFile(host.subnetFile) ? readFileSync(host.subnetFile, 'utf8') : null,
  }
}

function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true
}

/** Keys of the leases in the store. */
export function leasesIn(store: string): string[] {
  const subnets = join(store, 'subnets')
  return existsSync(subnets) ? readdirSync(subnets).filter((name) => !name.startsWith('.')) : []
}

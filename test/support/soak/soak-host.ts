// A host of a soak: a network namespace with its own /run, a daemon, and one pod on a bridge.
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { attempt, inNamespace, run } from '../../../src/host/command.ts'
import { identify, signal, waitGone } from '../../../src/host/process.ts'
import { askStatus } from '../../../src/model/instances/status-source.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import type { Underlay } from '../etcd/etcd-network.ts'
import { linesOf, ownNamespace } from '../host/own-namespace.ts'
import { enableForwarding, flannelette } from '../lab/daemon-under-test.ts'
import { SoakService } from './soak-service.ts'

/** The last octet of the store's address. It is also the default gateway, and has no route to pods. */
export const GATEWAY_OCTET = 254
const GATEWAY = `192.0.2.${GATEWAY_OCTET}`
/** Each host takes its addresses from a /27 of the underlay. */
const RANGE_SIZE = 32
const RESPONSE_TIMEOUT_MS = 10_000
/** Time limit of a command, which only catches a hang. */
const COMMAND_LIMIT_MS = 120_000
/** `ip netns exec` makes a mount namespace, so this mount affects one daemon and its children. */
const WITH_OWN_RUN = ['sh', '-c', 'mount --bind "$0" /run && exec "$@"']

export interface SoakHostOptions {
  readonly number: number
  readonly underlay: Underlay
  readonly directory: string
  readonly flags: readonly string[]
}

export class SoakHost {
  readonly name: string
  readonly namespace: string
  readonly podNamespace = ownNamespace()
  readonly service: SoakService
  readonly logFile: string
  readonly #firstOctet: number
  readonly #runDirectory: string
  readonly #stateDirectory: string
  #moves = 0
  /** A new object whenever the pod is made again; `null` without a pod. */
  pod: { readonly subnet: string; readonly address: string } | null = null

  /** Call inside a test. */
  constructor({ number, underlay, directory, flags }: SoakHostOptions) {
    this.name = `host${number}`
    this.#firstOctet = number * RANGE_SIZE
    this.namespace = underlay.place(this.#firstOctet + 1).namespace
    this.logFile = `${directory}/${this.name}.log`
    this.#runDirectory = `${directory}/${this.name}-run`
    this.#stateDirectory = `${directory}/${this.name}-state`
    const daemon = flannelette('run', '--state-dir', this.#stateDirectory, '--host-name', this.name, ...flags)
    const argv = inNamespace(this.namespace, [...WITH_OWN_RUN, this.#runDirectory, ...daemon])
    this.service = new SoakService(argv, this.logFile)
    mkdirSync(this.#runDirectory)
    enableForwarding(this.namespace)
    onTestFinished(async () => {
      await this.service.stop('SIGKILL')
      await killProcessesIn(this.namespace)
    })
  }

  get address(): string {
    return `192.0.2.${this.#firstOctet + 1 + (this.#moves % (RANGE_SIZE - 2))}`
  }

  /** All addresses that this host may ever have. */
  get addressRange(): string {
    return `192.0.2.${this.#firstOctet}/27`
  }

  async setUp(): Promise<void> {
    // grpc-js cannot abort a connect, so each attempt of a cut-off daemon keeps its socket until the kernel gives up. With
    // the default of two minutes these sockets look like a leak.
    await this.exec('sh', '-c', 'echo 2 >/proc/sys/net/ipv4/tcp_syn_retries')
    await this.ip(
      `route add default via ${GATEWAY}`,
      'link add cni0 up type bridge',
      `link add pod up master cni0 type veth peer name eth0 netns ${this.podNamespace}`,
    )
  }

  async changeAddress(): Promise<void> {
    const previous = this.address
    this.#moves += 1
    await this.ip(
      `address delete ${previous}/24 dev eth0`,
      `address add ${this.address}/24 dev eth0`,
      `route replace default via ${GATEWAY}`,
    )
  }

  /** Ends all processes, and removes what does not survive a reboot. */
  async powerOff(device: string): Promise<void> {
    await this.service.stop('SIGKILL')
    await killProcessesIn(this.namespace)
    await this.deleteDevice(device)
    await this.deleteRoutes()
    await this.exec('nft', 'flush ruleset')
    await this.#removePod()
    rmSync(this.#runDirectory, { recursive: true })
    mkdirSync(this.#runDirectory)
  }

  deleteState(): void {
    rmSync(this.#stateDirectory, { recursive: true, force: true })
  }

  /** A host without a subnet may have no device, so a failure is no error. */
  async deleteDevice(device: string): Promise<void> {
    await attempt(['ip', 'link', 'delete', device], { namespace: this.namespace, timeoutMs: COMMAND_LIMIT_MS })
  }

  /** Deletes all routes into the pod network but that of the bridge. The daemon may delete one first, which is no error. */
  async deleteRoutes(): Promise<void> {
    const routes = linesOf(await this.exec('ip', 'route', 'show', 'root', '10.0.0.0/8'))
    const commands = routes
      .filter((route) => !route.includes('cni0'))
      .map((route) => `route delete ${routeKey(route)}\n`)
    const options = { namespace: this.namespace, input: commands.join(''), timeoutMs: COMMAND_LIMIT_MS }
    await attempt(['ip', '-force', '-batch', '-'], options)
  }

  /** The subnet and MTU in subnet.env; `null` without that file. */
  readSubnetFile(): { readonly subnet: string; readonly mtu: string } | null {
    let text: string
    try {
      text = readFileSync(`${this.#runDirectory}/flannel/subnet.env`, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
      throw error
    }
    const [, octets, mtu] = /^FLANNEL_SUBNET=(.+)\.1\/24$.*^FLANNEL_MTU=(\d+)$/ms.exec(text) ?? []
    if (mtu === undefined) throw new Error(`subnet.env of ${this.name} is incomplete: ${text}`)
    return { subnet: `${octets}.0/24`, mtu }
  }

  /** Makes the pod again if subnet.env names another subnet, as an operator does. */
  async followSubnetFile(): Promise<void> {
    const file = this.readSubnetFile()
    if (file === null || file.subnet === this.pod?.subnet) return
    const { subnet, mtu } = file
    const [bridge, address] = [1, 2].map((last) => subnet.replace('.0/24', `.${last}`))
    await this.#removePod()
    await this.ip(`link set pod mtu ${mtu}`, `address add ${bridge}/24 dev cni0`)
    const inPod = [
      `link set eth0 up mtu ${mtu}`,
      `address add ${address}/24 dev eth0`,
      `route add default via ${bridge}`,
    ]
    await ipBatch(this.podNamespace, inPod)
    this.pod = { subnet, address: address! }
  }

  /** Resolves with `null` if no daemon answers. */
  status(): Promise<DaemonStatus | null> {
    return askStatus(`${this.#stateDirectory}/api.sock`, RESPONSE_TIMEOUT_MS).catch(() => null)
  }

  /** Resolves with whether a large ping of the pod is answered. */
  async podReaches(address: string): Promise<boolean> {
    const ping = ['ping', '-n', '-c', '1', '-W', '3', '-s', '1300', address]
    const { exitCode } = await attempt(ping, { namespace: this.podNamespace, timeoutMs: COMMAND_LIMIT_MS })
    return exitCode === 0
  }

  /** The gateway can answer a pod only if the host masquerades it. */
  isPodMasqueraded(): Promise<boolean> {
    return this.podReaches(GATEWAY)
  }

  exec(...argv: string[]): Promise<string> {
    return run(argv, { namespace: this.namespace, timeoutMs: COMMAND_LIMIT_MS })
  }

  ip(...commands: string[]): Promise<void> {
    return ipBatch(this.namespace, commands)
  }

  async #removePod(): Promise<void> {
    this.pod = null
    await this.ip('address flush dev cni0')
    await ipBatch(this.podNamespace, ['address flush dev eth0'])
  }
}

/** Returns the destination of a line of `ip route`, which may begin with a type such as `blackhole`. */
function routeKey(route: string): string {
  return /^(?:[a-z]+ )?\S+/.exec(route)![0]
}

async function ipBatch(namespace: string, commands: readonly string[]): Promise<void> {
  await run(['ip', '-batch', '-'], { namespace, input: `${commands.join('\n')}\n`, timeoutMs: COMMAND_LIMIT_MS })
}

export async function processesIn(namespace: string): Promise<number[]> {
  return linesOf(await run(['ip', 'netns', 'pids', namespace], { timeoutMs: COMMAND_LIMIT_MS })).map(Number)
}

/** The namespace belongs to the soak, so each of its processes was started by the soak or by one of its daemons. */
export async function killProcessesIn(namespace: string): Promise<void> {
  const processes = (await processesIn(namespace)).flatMap((pid) => identify(pid) ?? [])
  for (const found of processes) signal(found, 'SIGKILL')
  await waitGone(processes, COMMAND_LIMIT_MS)
}

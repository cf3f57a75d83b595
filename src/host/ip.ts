// Runs `ip` and `bridge` of iproute2: JSON responses, and batches of commands in one process. Callers decide what to do.
import { FlanneletteError } from '../base/errors.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { attempt, commandFailure, firstLine, type InNamespace, inNamespace, parseToolJson, run } from './command.ts'
import { sharedReadings } from './shared-readings.ts'
import { kernelHasIpv6 } from './sysctl.ts'
import { withOwnNamespaces } from './user-namespace.ts'

export type IpTool = 'ip' | 'bridge'

/** One address of `ip -json address show`. */
export interface AddressInfo {
  readonly family: 'inet' | 'inet6'
  readonly local: string
  /** The other end of a point-to-point link. */
  readonly address?: string
  readonly prefixlen: number
  /** IPv4: the name of the interface, or an alias such as `eth0:1`. */
  readonly label?: string
  /** IPv4: the interface had an address of the same prefix before. */
  readonly secondary?: boolean
  /** `global`, `link`, `host`, … */
  readonly scope: string
  readonly dynamic?: boolean
  /** Seconds until a dynamic address expires. */
  readonly valid_life_time?: number
  /** IPv6: set on addresses that the kernel has made from a router advertisement. */
  readonly mngtmpaddr?: boolean
  readonly temporary?: boolean
  readonly deprecated?: boolean
  /** IPv6: duplicate address detection is in progress, or has found a duplicate. */
  readonly tentative?: boolean
  readonly dadfailed?: boolean
  /** The kernel adds no route to the address's network. */
  readonly noprefixroute?: boolean
}

/** The used fields of `ip -json -details link|address show`. */
export interface LinkInfo {
  readonly ifindex: number
  readonly ifname: string
  readonly altnames?: readonly string[]
  /** The bridge, bond or VRF that the interface belongs to. */
  readonly master?: string
  readonly flags: readonly string[]
  readonly mtu: number
  /** Present if an XDP program is attached. */
  readonly xdp?: object
  readonly txqlen?: number
  readonly num_tx_queues?: number
  /** Kind of the root qdisc. */
  readonly qdisc?: string
  /** MAC as text; absent for devices without one (TUN). */
  readonly address?: string
  readonly ifalias?: string
  /** Name of the lower device, if it is in the same namespace. */
  readonly link?: string
  /** Index of the lower device or the veth peer, if it is in another namespace. */
  readonly link_index?: number
  /** The ID that this namespace has for that other one. */
  readonly link_netnsid?: number
  readonly linkinfo?: {
    readonly info_kind?: string
    readonly info_slave_kind?: string
    readonly info_slave_data?: {
      readonly state?: string
      readonly isolated?: boolean
      readonly hairpin?: boolean
      readonly flood?: boolean
      readonly locked?: boolean
    }
    readonly info_data?: Readonly<Record<string, unknown>>
  }
  readonly addr_info?: readonly AddressInfo[]
}

/** The used fields of `ip -json route show`. `protocol` is a name of rt_protos or the number as text. */
export interface RouteInfo {
  /** `blackhole`, …; absent for an ordinary route. */
  readonly type?: string
  readonly dst: string
  readonly gateway?: string
  /** Name or number of its table; absent in the listing of a single table. */
  readonly table?: string
  /** A gateway of the other family. */
  readonly via?: { readonly host: string }
  readonly dev?: string
  /** The next hops of a multipath route, which has no `dev`. */
  readonly nexthops?: readonly Pick<RouteInfo, 'dev' | 'gateway' | 'flags'>[]
  /** Id of the route's nexthop object. */
  readonly nhid?: number
  readonly protocol?: string
  readonly prefsrc?: string
  readonly metric?: number
  /** Set by the operator, or learnt by path MTU discovery. */
  readonly metrics?: readonly { readonly mtu?: number; readonly hoplimit?: number }[]
  /** Seconds until an IPv6 route expires. */
  readonly expires?: number
  readonly flags?: readonly string[]
}

/** One object of `ip -json nexthop show`: a next hop, or a group of them. */
export interface NexthopInfo {
  readonly id: number
  readonly dev?: string
  readonly group?: readonly { readonly id: number }[]
}

export interface NeighborInfo {
  readonly dst: string
  readonly lladdr?: string
  readonly state?: readonly string[]
  /** Protocol of the entry, as of a route; since Linux 5.0. */
  readonly protocol?: string
}

export interface FdbInfo {
  readonly mac: string
  /** In the entries of a bridge: the port, and the bridge. */
  readonly ifname?: string
  readonly master?: string
  readonly dst?: string
  /** Present if it differs from the port of the device. */
  readonly port?: number
  /** Present if it differs from the VNI of the device. */
  readonly vni?: number
  readonly vlan?: number
  /** The interface that the entry's datagrams must leave by. */
  readonly viaIf?: string
  readonly state?: string
  readonly flags?: readonly string[]
}

/**
 * Parses a list that `ip`, `bridge` or `tc` has printed. Before 5.0 they print text for some objects; before 5.4 also for
 * the MTU and the next hops of a route.
 * @throws FlanneletteError `host-command` with the version that is needed
 */
export function parseIpJson<T>(text: string): T[] {
  try {
    return parseToolJson<T[]>(text)
  } catch (cause) {
    throw new FlanneletteError('host-command', 'iproute2 has printed invalid JSON, as its versions before 5.4 do', {
      remedy: steps(step('Check the installed version.', sh`ip -V`), 'Install iproute2 5.4 or newer.'),
      cause,
    })
  }
}

/**
 * `ip -json …` (or `bridge -json …`), parsed. Empty output is an empty list.
 * @throws FlanneletteError `host-command`, `not-permitted`
 */
export async function showJson<T>(tool: IpTool, args: readonly string[], where: InNamespace = {}): Promise<T[]> {
  const argv = toolCommand(tool, ['-json', '-details', ...args], where)
  const subject = tool === 'ip' ? subjectOf(args) : null
  const text = await (subject === null ? run(argv) : sharedReadings.read(subject, `${argv}`, where, () => run(argv)))
  return text.trim() === '' ? [] : parseIpJson<T>(text)
}

function subjectOf(args: readonly string[]): 'links' | 'routes' | null {
  const object = args.find((word) => !word.startsWith('-'))
  if (object === 'address') return 'links'
  return object === 'route' || object === 'rule' ? 'routes' : null
}

/** Flags of the families that the kernel has: `ip` shows one family at a time, and fails for a missing one. */
export function ipFamilies(): readonly ('-4' | '-6')[] {
  return kernelHasIpv6() ? ['-4', '-6'] : ['-4']
}

/** {@link showJson} of `ip` for each family, in one list. @throws FlanneletteError `host-command`, `not-permitted` */
export async function showFamilies<T>(args: readonly string[], where: InNamespace = {}): Promise<T[]> {
  return (await Promise.all(ipFamilies().map((family) => showJson<T>('ip', [family, ...args], where)))).flat()
}

/** One link with its addresses, `null` when there is no device of that name. */
export async function readLink(name: string, where: InNamespace = {}): Promise<LinkInfo | null> {
  if (sharedReadings.areShared(where)) {
    return (await showJson<LinkInfo>('ip', ['address', 'show'])).find(({ ifname }) => ifname === name) ?? null
  }
  const argv = toolCommand('ip', ['-json', '-details', 'address', 'show', 'dev', name], where)
  const result = await attempt(argv)
  if (result.exitCode !== 0) {
    if (/does not exist/.test(result.stderr)) return null
    throw commandFailure(argv, result)
  }
  return parseIpJson<LinkInfo>(result.stdout).find((link) => link.ifname === name) ?? null
}

/**
 * Runs commands in one process and stops at the first that fails.
 * @throws FlanneletteError `host-command` naming the failed command
 */
export async function batch(tool: IpTool, commands: readonly string[], where: InNamespace = {}): Promise<void> {
  if (commands.length === 0) return
  const result = await attempt(toolCommand(tool, ['-batch', '-'], where), { input: batchInput(commands) })
  forgetLinks(commands)
  if (result.exitCode === 0) return
  const index = explainFailures(result.stderr)[0]?.index ?? 0
  throw commandFailure([tool, ...(commands[index]?.split(' ') ?? [])], result, where.namespace)
}

/** A failed command of a batch, by its index. */
export interface BatchFailure {
  readonly index: number
  readonly message: string
}

/**
 * Runs all commands, even after a failure, and resolves with the failed ones.
 * @throws FlanneletteError `host-command` only if the program itself cannot run
 */
export async function batchEach(
  tool: IpTool,
  commands: readonly string[],
  where: InNamespace = {},
): Promise<BatchFailure[]> {
  if (commands.length === 0) return []
  const argv = toolCommand(tool, ['-force', '-batch', '-'], where)
  const result = await attempt(argv, { input: batchInput(commands) })
  forgetLinks(commands)
  if (result.exitCode === 0) return []
  const failures = explainFailures(result.stderr)
  if (failures.length === 0) throw commandFailure(argv, result)
  return failures
}

/** Pairs each `Command failed` line with the message before it. Lines of the batch count from 1. */
export function explainFailures(stderr: string): BatchFailure[] {
  const failures: BatchFailure[] = []
  let message = ''
  for (const line of stderr.split('\n')) {
    const match = /^Command failed .*:(\d+)$/.exec(line)
    if (match === null) {
      if (line.trim() !== '') message = line
      continue
    }
    failures.push({ index: Number(match[1]) - 1, message: firstLine(message) || 'failed' })
    message = ''
  }
  return failures
}

/** The argument vector of a tool in a namespace; its `-n` saves the mounts of `ip netns exec`. */
export function toolCommand(tool: IpTool, args: readonly string[], where: InNamespace): string[] {
  const { namespace } = where
  if (namespace === undefined || namespace.startsWith('/')) return inNamespace(namespace, [tool, ...args])
  return withOwnNamespaces([tool, '-n', namespace, ...args])
}

function forgetLinks(commands: readonly string[]): void {
  if (commands.some((command) => command.startsWith('link '))) sharedReadings.forget()
}

function batchInput(commands: readonly string[]): string {
  return `${commands.join('\n')}\n`
}

// The network of a host, or of another namespace, as one value. doctor, `why`, the view of flanneld and the web page read it
// here, and their verdicts are functions of it. Reading changes nothing.
import { inOneLine } from '../base/errors.ts'
import { IP_FAMILIES, type IpFamily } from '../base/ip-family.ts'
import { type BootSetting, readBootSettings } from './boot-settings.ts'
import { type InNamespace, run } from './command.ts'
import { readConfiguredBridges } from './configured-bridges.ts'
import { readRuleset } from './firewall/verdict/read-ruleset.ts'
import type { HostRuleset } from './firewall/verdict/ruleset.ts'
import { type FdbInfo, type LinkInfo, type NeighborInfo, parseIpJson, type RouteInfo, showJson } from './ip.ts'
import { type IpsecPolicy, readIpsecPolicies } from './ipsec-policies.ts'
import { readNetworkSettings } from './network-settings.ts'
import type { ConfiguredBridge } from './pod-bridge.ts'
import { type PodPort, readPodPorts } from './pod-ports.ts'
import { type PolicyRule, readPolicyRules } from './routes/policy-rules.ts'
import { kernelHasIpv6 } from './sysctl.ts'

export interface HostSnapshot {
  /** The interfaces with their addresses. */
  readonly links: readonly LinkInfo[]
  /** The main table. Of two routes to one destination, the kernel uses the first. */
  readonly routes: Readonly<Record<IpFamily, readonly RouteInfo[]>>
  readonly rules: readonly PolicyRule[]
  /** The entries in all states. */
  readonly neighbours: readonly (NeighborInfo & { readonly dev: string })[]
  /** The entries of all bridges and VXLAN devices. */
  readonly fdb: readonly FdbInfo[]
  readonly qdiscs: readonly QdiscInfo[]
  readonly ruleset: HostRuleset
  readonly ipsecPolicies: readonly IpsecPolicy[]
  /** By path below /proc/sys. A setting that the kernel lacks is absent. */
  readonly settings: ReadonlyMap<string, string>
  /** By the same paths; empty for another namespace. */
  readonly bootSettings: ReadonlyMap<string, BootSetting>
  /** The veths that may belong to pods. */
  readonly podPorts: readonly PodPort[]
  /** Empty for another namespace, whose config files are not known. */
  readonly configuredBridges: readonly ConfiguredBridge[]
}

/** The used fields of `tc -json qdisc show`. */
interface QdiscInfo {
  readonly kind: string
  readonly dev: string
  readonly root?: boolean
  readonly options?: object
}

type HostPart = keyof HostSnapshot

export interface PartlyReadHost extends HostSnapshot {
  /** By part: why it could not be read. Such a part is empty. */
  readonly unread: Readonly<Partial<Record<HostPart, string>>>
}

export const EMPTY_HOST: HostSnapshot = {
  links: [],
  routes: { ipv4: [], ipv6: [] },
  rules: [],
  neighbours: [],
  fdb: [],
  qdiscs: [],
  ruleset: { chains: [], bridges: [], unread: IP_FAMILIES.map((family) => ({ family, why: 'they were not listed' })) },
  ipsecPolicies: [],
  settings: new Map(),
  bootSettings: new Map(),
  podPorts: [],
  configuredBridges: [],
}

export const HOST_PARTS = Object.keys(EMPTY_HOST) as readonly HostPart[]

/** Reads the parts at the same time. @throws FlanneletteError `host-command`, `not-permitted` */
export async function readHost<Part extends HostPart>(
  parts: readonly Part[],
  where: InNamespace = {},
): Promise<Pick<HostSnapshot, Part>> {
  const readers = readersIn(where)
  const entries = await Promise.all(parts.map(async (part) => [part, await readers[part]()]))
  return Object.fromEntries(entries)
}

/** Reads this host as far as it can be read. Never rejects. */
export async function tryReadHost(parts: readonly HostPart[]): Promise<PartlyReadHost> {
  const readers = readersIn({})
  const unread: Partial<Record<HostPart, string>> = {}
  const readPart = async (part: HostPart) => {
    try {
      return [part, await readers[part]()]
    } catch (error) {
      unread[part] = inOneLine(error)
      return [part, EMPTY_HOST[part]]
    }
  }
  const entries = await Promise.all(parts.map(readPart))
  return { ...EMPTY_HOST, ...Object.fromEntries(entries), unread }
}

export function unreadableHost(why: string): PartlyReadHost {
  return { ...EMPTY_HOST, unread: Object.fromEntries(HOST_PARTS.map((part) => [part, why])) }
}

/** The readers share one listing of the links. */
function readersIn(where: InNamespace): { readonly [Part in HostPart]: () => Promise<HostSnapshot[Part]> } {
  let listing: Promise<LinkInfo[]> | undefined
  const links = (): Promise<LinkInfo[]> => {
    listing ??= showJson<LinkInfo>('ip', ['address', 'show'], where)
    return listing
  }
  return {
    links,
    routes: () => readMainRoutes(where),
    rules: () => readPolicyRules(where),
    neighbours: () => showJson('ip', ['neighbour', 'show', 'nud', 'all'], where),
    fdb: () => showJson('bridge', ['fdb', 'show'], where),
    qdiscs: async () => parseIpJson<QdiscInfo>(await run(['tc', '-json', 'qdisc', 'show'], where)),
    ruleset: () => readRuleset(where),
    ipsecPolicies: () => readIpsecPolicies(where),
    // Without `ip`, the settings that belong to no device can still be read.
    settings: async () => readNetworkSettings(await links().catch(() => []), where),
    bootSettings: async () => (where.namespace === undefined ? readBootSettings() : new Map()),
    podPorts: async () => readPodPorts(await links(), where),
    configuredBridges: async () => (where.namespace === undefined ? readConfiguredBridges() : []),
  }
}

async function readMainRoutes(where: InNamespace): Promise<HostSnapshot['routes']> {
  const [ipv4, ipv6] = await Promise.all([
    showJson<RouteInfo>('ip', ['-4', 'route', 'show'], where),
    kernelHasIpv6() ? showJson<RouteInfo>('ip', ['-6', 'route', 'show'], where) : [],
  ])
  return { ipv4, ipv6 }
}

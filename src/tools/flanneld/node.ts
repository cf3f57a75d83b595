// Reads what a node of flanneld is known by, and concludes from it how flanneld has set the node up. The config of the store may
// have changed since flanneld started, so the subnet file and the kernel come before it.
import { formatAddress, formatMac, type Prefix, parseIpPrefix, samePrefix } from '../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { readRegularBytes } from '../../base/own-file.ts'
import { decodeText } from '../../base/text-input.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKEND_TYPES, BACKENDS, type BackendRow, backendNamed } from '../../config/backend-rows.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { type NetworkConfig, parseNetworkConfig, withImpliedBackend } from '../../config/network-config.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { globalAddresses } from '../../host/links.ts'
import { liesWithin } from '../../host/routes/network-overlap.ts'
import { type HostSnapshot, readHost } from '../../host/snapshot.ts'
import { type PodCrash, readPodCrash } from '../../model/instances/pod-log.ts'
import { vniIn } from '../../model/lease/flannel-json.ts'
import { backendKeptBy } from '../../model/lease/implied-backend.ts'
import { identityInWords, type Lease, tunnelFor } from '../../model/lease/lease.ts'
import type { UnreadableEntry } from '../../model/lease/lease-store.ts'
import { parseDotenv, parseSubnetFile } from '../../model/state/subnet-file.ts'
import type { FlanneldSettings } from './settings.ts'

export interface StoreContent {
  readonly name: string
  /** The beginning of the operator's commands for this store. */
  readonly client?: string
  /** `null` if it cannot be read. */
  readonly config: NetworkConfig | null
  /** `null` if they cannot be read. */
  readonly leases: readonly Lease[] | null
  readonly unreadable: readonly UnreadableEntry[]
  /** Why the leases cannot be read; otherwise empty. */
  readonly problem: string
}

export const UNKNOWN_STORE: StoreContent = {
  name: 'unknown',
  config: null,
  leases: null,
  unreadable: [],
  problem: 'it is not known how to reach the store',
}

const TABLES = ['links', 'routes', 'neighbours', 'fdb'] as const

export interface Evidence extends Pick<HostSnapshot, (typeof TABLES)[number]> {
  readonly settings: FlanneldSettings
  readonly store: StoreContent
  /** Empty if the file cannot be read. */
  readonly subnetText: string
  /** The same file before decoding. */
  readonly subnetBytes?: Buffer | null
  readonly crash?: PodCrash | null
}

/** @throws FlanneletteError `host-command` */
export async function readEvidence(settings: FlanneldSettings, store: StoreContent): Promise<Evidence> {
  const tables = await readHost(TABLES)
  const subnetBytes = orNull(() => readRegularBytes(settings.subnetFile, 'subnetFile'))
  const subnetText = subnetBytes === null ? '' : decodeText(subnetBytes)
  const mayBePod = settings.pid === null || settings.launch.by === 'kubernetes'
  const crash = mayBePod ? readPodCrash() : null
  return { settings, store, subnetText, subnetBytes, crash, ...tables }
}

export function addressesOfLink(link: LinkInfo | undefined): string[] {
  return globalAddresses(link).map(({ local }) => local)
}

export interface FamilyOverlay {
  readonly family: IpFamily
  readonly network: Prefix
  readonly subnet: Prefix
  /** Empty without a tunnel. */
  readonly device: string
  readonly link: LinkInfo | undefined
  readonly underlayInterface: string
  readonly underlayAddress: string
}

export interface FlanneldNode {
  readonly backend: BackendRow
  readonly vni: number
  readonly port: number
  readonly mtuBytes: number
  /** IPv4 first. */
  readonly overlays: readonly [FamilyOverlay, ...FamilyOverlay[]]
  /** `null` if the store was not read, or has no lease of this node. */
  readonly lease: Lease | null
  /** The backend in the store's config; `null` if that is not known. */
  readonly configured: BackendConfig | null
}

type PodRange = Pick<FamilyOverlay, 'family' | 'network' | 'subnet'>

const ETHERNET_MTU_BYTES = 1500

/** Returns `null` if flanneld has not set this node up. */
export function inferNode(evidence: Evidence): FlanneldNode | null {
  const { links, subnetText, store } = evidence
  const lease = findOwnLease(evidence)
  const ranges = podRanges(evidence, lease)
  if (ranges.length === 0) return null
  const fileMtu = Number(parseDotenv(subnetText).get('FLANNEL_MTU'))
  const configured = configuredBackend(store.config, lease)
  const used = backendOfLease(lease, configured, ranges) ?? guessBackend(evidence, ranges, fileMtu)
  const [first, ...others] = ranges.map((range): FamilyOverlay => {
    const device = (range.family === 'ipv6' && used.ipv6DeviceName) || used.deviceName
    const link = links.find(({ ifname }) => ifname === device)
    // Without the store, only the device shows that the subnet file is out of date.
    const [address] = addressesOfLink(link).filter((own) => familyOf(own) === range.family)
    const ofDevice = lease === null ? parseIpPrefix(`${address}/${range.subnet.length}`) : null
    return { ...range, subnet: ofDevice ?? range.subnet, device, link, ...findUnderlay(evidence, range, lease, link) }
  })
  const { link, underlayInterface } = first!
  const linkMtu = (link ?? links.find(({ ifname }) => ifname === underlayInterface))?.mtu
  return {
    backend: BACKENDS[used.type],
    vni: used.vni,
    port: Number(link?.linkinfo?.info_data?.port ?? used.port),
    mtuBytes: fileMtu || linkMtu || ETHERNET_MTU_BYTES,
    overlays: [first!, ...others],
    lease,
    configured,
  }
}

/** A fault can make any one sign wrong, so the lease with the most signs wins. The subnet alone may have gone to another node. */
function findOwnLease({ store, links, settings, subnetText }: Evidence): Lease | null {
  const addresses = new Set([settings.publicIp, ...links.flatMap(addressesOfLink)])
  const macs = new Set(links.map(({ address }) => address))
  const file = parseSubnetFile(subnetText)
  const fileSubnet = file.subnet ?? file.ipv6Subnet
  const scored = (store.leases ?? []).flatMap((lease) => {
    const [{ vtepMac, subnet }] = lease.tunnels
    const signs = [
      lease.nodeName === settings.nodeName,
      vtepMac !== null && macs.has(formatMac(vtepMac)),
      addresses.has(identityInWords(lease.attributes)),
      lease.nodeAddresses?.some((address) => addresses.has(formatAddress(address))),
    ].filter(Boolean).length
    const hasSubnet = fileSubnet !== null && samePrefix(fileSubnet, subnet)
    return signs === 0 ? [] : [{ lease, score: 2 * signs + Number(hasSubnet) }]
  })
  return scored.sort((a, b) => b.score - a.score)[0]?.lease ?? null
}

function podRanges({ subnetText, store: { config } }: Evidence, lease: Lease | null): PodRange[] {
  const file = parseSubnetFile(subnetText)
  const families = [
    { family: 'ipv4', network: file.network[0] ?? config?.ipv4?.network, written: file.subnet },
    { family: 'ipv6', network: file.ipv6Network[0] ?? config?.ipv6?.network, written: file.ipv6Subnet },
  ] as const
  return families.flatMap(({ family, network, written }) => {
    const subnet = (lease && tunnelFor(lease, family)?.subnet) ?? written
    return network === undefined || subnet === null ? [] : [{ family, network, subnet }]
  })
}

/** Without a `Backend` in the config, flanneld has taken the default of its version, which only its lease shows. */
function configuredBackend(config: NetworkConfig | null, lease: Lease | null): BackendConfig | null {
  if (config === null || (config.backend === null && lease === null)) return null
  return orNull(() => decodeBackend(lease === null ? config : withImpliedBackend(config, backendKeptBy(lease))))
}

function backendOfLease(
  lease: Lease | null,
  configured: BackendConfig | null,
  ranges: readonly PodRange[],
): BackendConfig | null {
  const type = backendNamed(lease?.attributes.backendType)?.type
  if (type === undefined) return configured
  const vni = vniIn(lease?.attributes.backendData) ?? undefined
  if (type === configured?.type && (vni ?? configured.vni) === configured.vni) return configured
  return withDefaults({ Type: type, VNI: vni }, ranges)
}

/** Takes the backend whose device exists. Without a device, pods have the MTU of the underlay unless a tunnel is gone. */
function guessBackend(evidence: Evidence, ranges: readonly PodRange[], podMtuBytes: number): BackendConfig {
  const { links } = evidence
  const vteps = links.filter(({ linkinfo }) => linkinfo?.info_kind === 'vxlan')
  const candidates = [
    ...vteps.map(({ linkinfo }) => withDefaults({ Type: 'vxlan', VNI: linkinfo?.info_data?.id }, ranges)),
    ...BACKEND_TYPES.map((type) => withDefaults({ Type: type }, ranges)),
  ]
  const { underlayInterface } = findUnderlay(evidence, ranges[0]!, null, undefined)
  const hasFullMtu = links.some(({ ifname, mtu }) => ifname === underlayInterface && mtu === podMtuBytes)
  // flanneld leaves the device of an earlier backend behind, which has another MTU than the pods.
  const withDevice = candidates.find((backend) =>
    links.some(({ ifname, mtu }) => ifname === backend?.deviceName && (!hasFullMtu || mtu === podMtuBytes)),
  )
  return withDevice ?? withDefaults({ Type: hasFullMtu ? 'host-gw' : 'vxlan' }, ranges)!
}

/** Returns `null` if the backend lacks one of the families. The names of devices do not depend on the networks. */
function withDefaults(backend: object, ranges: readonly PodRange[]): BackendConfig | null {
  const config = {
    EnableIPv4: ranges.some(({ family }) => family === 'ipv4'),
    EnableIPv6: ranges.some(({ family }) => family === 'ipv6'),
    Network: '10.0.0.0/8',
    IPv6Network: 'fd00::/48',
    Backend: backend,
  }
  return orNull(() => decodeBackend(parseNetworkConfig(JSON.stringify(config))))
}

function findUnderlay(
  { links, routes, settings }: Evidence,
  { family, network }: PodRange,
  lease: Lease | null,
  device: LinkInfo | undefined,
): Pick<FamilyOverlay, 'underlayInterface' | 'underlayAddress'> {
  const tunnel = (device?.linkinfo?.info_data ?? {}) as { link?: string; local?: string; local6?: string }
  const publicAddress = (lease && tunnelFor(lease, family)?.publicAddress) ?? null
  const published = publicAddress === null ? undefined : formatAddress(publicAddress)
  const toPeer = routes[family].find(({ dst, gateway, flags }) => {
    return gateway !== undefined && !flags?.includes('onlink') && liesWithin([network], dst)
  })
  const hints = [
    tunnel.link,
    published,
    ...settings.ifaces,
    toPeer?.dev,
    [...routes.ipv4, ...routes.ipv6].find(({ dst }) => dst === 'default')?.dev,
  ]
  const [link] = hints.flatMap((hint = '') =>
    links.filter((candidate) => candidate.ifname === hint || addressesOfLink(candidate).includes(hint)),
  )
  const held = addressesOfLink(link).filter((address) => familyOf(address) === family)
  const chosen = held.find((address) => hints.includes(address)) ?? held[0] ?? published
  return {
    underlayInterface: link?.ifname ?? settings.ifaces[0] ?? 'unknown',
    underlayAddress: tunnel.local ?? tunnel.local6 ?? chosen ?? (family === 'ipv4' ? '0.0.0.0' : '::'),
  }
}

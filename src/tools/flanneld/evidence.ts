// What a node of flanneld is known by: its settings, its subnet file, the kernel's tables and its store. Reading changes nothing.
import { orNull } from '../../base/or-null.ts'
import { readRegularFile } from '../../base/own-file.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import {
  type FdbInfo,
  type LinkInfo,
  type NeighborInfo,
  type RouteInfo,
  showFamilies,
  showJson,
} from '../../host/ip.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { UnreadableEntry } from '../../model/lease/lease-store.ts'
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

export interface Evidence {
  readonly settings: FlanneldSettings
  readonly store: StoreContent
  /** Empty if the file cannot be read. */
  readonly subnetText: string
  readonly links: readonly LinkInfo[]
  /** The main table. Of two routes to one destination, the kernel uses the first. */
  readonly routes: readonly RouteInfo[]
  readonly neighbours: readonly (NeighborInfo & { readonly dev: string })[]
  readonly fdb: readonly FdbInfo[]
}

/** @throws FlanneletteError `host-command` */
export async function readEvidence(settings: FlanneldSettings, store: StoreContent): Promise<Evidence> {
  const [links, routes, neighbours, fdb] = await Promise.all([
    showJson<LinkInfo>('ip', ['address', 'show']),
    showFamilies<RouteInfo>(['route', 'show']),
    showJson<Evidence['neighbours'][number]>('ip', ['neighbour', 'show', 'nud', 'permanent']),
    showJson<FdbInfo>('bridge', ['fdb', 'show']),
  ])
  const subnetText = orNull(() => readRegularFile(settings.subnetFile, 'subnetFile')) ?? ''
  return { settings, store, subnetText, links, routes, neighbours, fdb }
}

export function addressesOfLink(link: LinkInfo | undefined): string[] {
  return (link?.addr_info ?? []).filter(({ scope }) => scope === 'global').map(({ local }) => local)
}

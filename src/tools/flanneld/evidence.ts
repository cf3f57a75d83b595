// What a node of flanneld is known by: its settings, its subnet file, the kernel's tables and its store. Reading changes nothing.
import { orNull } from '../../base/or-null.ts'
import { readRegularBytes } from '../../base/own-file.ts'
import { decodeText } from '../../base/text-input.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { globalAddresses } from '../../host/links.ts'
import { type HostSnapshot, readHost } from '../../host/snapshot.ts'
import { type PodCrash, readPodCrash } from '../../model/instances/pod-log.ts'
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

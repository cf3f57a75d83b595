// The list of the files that a node leaves on its host, each with the evidence that it is ours. `cleanup`, and through it
// `leave`, the package and the uninstall DaemonSet, remove these files and no others. host/stale-entries.ts finds what a
// node leaves in the kernel, and cloud-cleanup.ts what it leaves in a cloud.

import { dirname, join, resolve } from 'node:path'
import { formatAddress, samePrefix } from '../../../dataplane/index.ts'
import { temporaryFilesIn } from '../../base/atomic-file.ts'
import { isListening } from '../../base/local-socket.ts'
import { silentLog } from '../../base/log.ts'
import { type FileKind, kindAt, readOwnFile } from '../../base/own-file.ts'
import { parseWireguardKey, WIREGUARD_DEVICES } from '../../config/backends/wireguard.ts'
import { WIREGUARD_SOCKET_DIRECTORY } from '../../config/flag-table.ts'
import { keyFileOf, programSocket } from '../../config/wireguard-options.ts'
import type { StaleEntries } from '../../host/stale-entries.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { publicKeyOf } from '../../model/lease/wireguard-lease.ts'
import {
  API_SOCKET,
  CLOUD_ROUTE_FILE,
  endpointsFile,
  LEASE_CHANGES_FILE,
  SEEN_CONFIG_FILE,
  SEEN_LEASES_FILE,
  STATUS_FILE,
  STORE_MEMBERS_FILE,
  WEB_URL_FILE,
} from '../../model/state/file-names.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { readSubnetFile } from '../../model/state/subnet-file.ts'
import { JOURNAL_FILE } from '../backend/extension/journal.ts'
import { keyPairOf } from '../backend/wireguard/key-file.ts'
import { BOOT_FILES } from '../state/boot-files.ts'
import { BUSY_PORT_FILE } from '../state/busy-port.ts'
import { CHANGE_FILE } from '../state/change-record.ts'
import { publishedFiles } from '../state/published-subnet.ts'
import { claimsIn } from '../state/supervisor-claims.ts'

/** The paths that the daemon was started with. */
export interface NodePaths {
  readonly subnetFile: string
  /** Docker options made from it. Default: `docker` beside it, where the manual puts them. */
  readonly dockerOptsFile?: string | undefined
  readonly stateDirectory: string
  /** Default: that of the daemon. */
  readonly wireguardSocketDirectory?: string
  /** Default: none but that in the state directory. */
  readonly apiSocket?: string | undefined
}

/** What the host shows besides the files. */
export interface HostEvidence {
  /** What the same cleanup removes from the kernel. */
  readonly stale: Pick<StaleEntries, 'addresses' | 'devices'>
  /** Of the daemons that run. */
  readonly usedDevices: ReadonlySet<string>
  readonly usedSubnetFiles: readonly string[]
  readonly hasFlanneld: boolean
}

export interface LeftFile {
  readonly path: string
  /** `program-socket`: its program may run until its device is deleted. */
  readonly kind: 'file' | 'program-socket'
  /** True if a later start needs it to be the same node. */
  readonly isPersisted: boolean
  /** Why it stays, as a sentence; `null` if it is ours. */
  readonly whyKept: string | null
}

/** Files of a state directory that a later start does not need to be the same node. */
const RUNTIME_FILES = [...BOOT_FILES, CLOUD_ROUTE_FILE, WEB_URL_FILE, STATUS_FILE, API_SOCKET, 'lock']
const PERSISTED_FILES = [
  'mac',
  'mac-v6',
  'lease.json',
  'leases.json',
  LEASE_CHANGES_FILE,
  STORE_MEMBERS_FILE,
  SEEN_CONFIG_FILE,
  SEEN_LEASES_FILE,
  CHANGE_FILE,
  BUSY_PORT_FILE,
  ...Object.values(WIREGUARD_DEVICES).map(endpointsFile),
  JOURNAL_FILE,
]

/** Returns the files that exist, in the order of their removal. Changes nothing. */
export async function findLeftFiles(paths: NodePaths, host: HostEvidence): Promise<LeftFile[]> {
  const lease = new StateDirectory(paths.stateDirectory, silentLog).readLease()?.lease ?? null
  const files = [
    ...subnetFiles(paths, host, lease),
    ...keyFiles(paths, host, lease),
    ...(await programSockets(paths, host)),
    ...(await apiSocketElsewhere(paths)),
    ...stateFiles(paths),
  ]
  return files.filter(({ path }, index) => files.findIndex((first) => first.path === path) === index)
}

/** Returns nothing for a path without a file. A file of another kind stays. */
function fileAt(path: string, own: FileKind, properties: Partial<LeftFile> = {}): LeftFile[] {
  const found = kindAt(path)
  if (found === null) return []
  const file: LeftFile = { path, kind: 'file', isPersisted: false, whyKept: null, ...properties }
  return [found === own ? file : { ...file, whyKept: `${path} stays: flannelette creates no ${found} there` }]
}

/** subnet.env is ours if it names the subnet of the persisted lease, or one whose first address is on a device of ours. */
function subnetFiles(paths: NodePaths, host: HostEvidence, lease: Lease | null): LeftFile[] {
  const { subnetFile, dockerOptsFile = join(dirname(subnetFile), 'docker') } = paths
  const kept = (why: string) => fileAt(subnetFile, 'regular file', { whyKept: `${subnetFile} stays${why}` })
  if (host.hasFlanneld) return []
  if (host.usedSubnetFiles.includes(resolve(subnetFile))) return kept(' with it')
  const file = kindAt(subnetFile) === 'regular file' ? readSubnetFile(subnetFile) : null
  const subnet = file?.subnet ?? file?.ipv6Subnet ?? null
  const isLeased = subnet !== null && lease !== null && samePrefix(lease.tunnels[0].subnet, subnet)
  const isOnDevice =
    subnet !== null && host.stale.addresses.some(({ local }) => local === formatAddress(subnet.address))
  if (!isLeased && !isOnDevice) {
    return kept(': it names a subnet that is neither in the state directory nor on a device of this node')
  }
  return publishedFiles({ subnetFile, dockerOptsFile }).flatMap((path) => fileAt(path, 'regular file'))
}

/** A key is ours if the persisted lease announces it. One in any other place than these two is the operator's. */
function keyFiles({ subnetFile, stateDirectory }: NodePaths, host: HostEvidence, lease: Lease | null): LeftFile[] {
  const hasUser = Object.values(WIREGUARD_DEVICES).some((device) => host.usedDevices.has(device))
  if (lease === null || hasUser || host.hasFlanneld) return []
  const keyAt = (path: string, isPersisted: boolean) => {
    const whyKept = holdsKeyOf(path, lease) ? null : `${path} stays: the last lease of this node does not have its key`
    return fileAt(path, 'regular file', { isPersisted, whyKept })
  }
  return [...keyAt(keyFileOf(subnetFile), false), ...keyAt(join(stateDirectory, 'wgkey'), true)]
}

function holdsKeyOf(path: string, lease: Lease): boolean {
  try {
    const key = parseWireguardKey(readOwnFile(path, 'secret').trim())
    return key !== null && keyPairOf(Buffer.from(key, 'base64')).publicKey === publicKeyOf(lease)
  } catch {
    return false // a file that cannot be read is no evidence
  }
}

/**
 * A program that is killed, as at the end of its container, leaves its socket. One that listens without a device of ours
 * serves another network namespace.
 */
async function programSockets(paths: NodePaths, host: HostEvidence): Promise<LeftFile[]> {
  const sockets: LeftFile[] = []
  for (const device of Object.values(WIREGUARD_DEVICES)) {
    const path = programSocket(paths.wireguardSocketDirectory ?? WIREGUARD_SOCKET_DIRECTORY, device)
    if (kindAt(path) !== 'socket' || host.usedDevices.has(device)) continue
    const isOurs = host.stale.devices.includes(device) || !(await isListening(path))
    const whyKept = isOurs ? null : `${path} stays: a program listens on it`
    sockets.push(...fileAt(path, 'socket', { kind: 'program-socket', whyKept }))
  }
  return sockets
}

async function apiSocketElsewhere({ apiSocket }: NodePaths): Promise<LeftFile[]> {
  return apiSocket === undefined || (await isListening(apiSocket)) ? [] : fileAt(apiSocket, 'socket')
}

/** The state directory is ours, so the name of a file is enough. */
function stateFiles({ stateDirectory }: NodePaths): LeftFile[] {
  const pathOf = (name: string) => `${stateDirectory}/${name}`
  const ofKilledProcesses = [...claimsIn(stateDirectory).map(({ path }) => path), ...temporaryFilesIn(stateDirectory)]
  return [
    ...PERSISTED_FILES.flatMap((name) => fileAt(pathOf(name), 'regular file', { isPersisted: true })),
    ...RUNTIME_FILES.flatMap((name) => fileAt(pathOf(name), name === API_SOCKET ? 'socket' : 'regular file')),
    ...ofKilledProcesses.flatMap((path) => fileAt(path, 'regular file')),
  ]
}

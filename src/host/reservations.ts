// The addresses that host-local has reserved: one file for each, named after the address, in a folder for each network.
// A reservation outlives its pod when no DEL follows, as after a crash of the host, until the subnet is used up.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { containsAddress, formatPrefix, type Prefix, parseIpAddress } from '../../dataplane/index.ts'
import { goFields } from '../base/go-fields.ts'
import { isJsonObject, type JsonObject } from '../base/json-object.ts'
import { type Remedy, sh, step, steps } from '../base/remedy.ts'
import { pluralize, shellWord } from '../base/text.ts'
import { DEFAULT_BRIDGE } from '../config/subnet-addresses.ts'

export const HOST_LOCAL_DIRECTORY = '/var/lib/cni/networks'

/** The use of one subnet. */
export interface SubnetUse {
  readonly folder: string
  readonly subnet: Prefix
  readonly reserved: number
  /** `null` if the pods cannot be counted. */
  readonly pods: number | null
}

/** Returns the folder of host-local for a network with this `ipam`; `null` for another IPAM plugin. */
export function reservationFolder(network: string, ipam: unknown): string | null {
  const { type = 'host-local', dataDir } = goFields(isJsonObject(ipam) ? ipam : {}, ['type', 'dataDir'])
  if (type !== 'host-local') return null
  return join(typeof dataDir === 'string' && dataDir !== '' ? dataDir : HOST_LOCAL_DIRECTORY, network)
}

/** Returns the bridge of a delegate's config; `null` for a delegate without one. */
export function bridgeOf(delegate: JsonObject): string | null {
  const { bridge } = goFields(delegate, ['bridge'])
  if ((delegate.type ?? 'bridge') !== 'bridge') return null
  return typeof bridge === 'string' && bridge !== '' ? bridge : DEFAULT_BRIDGE
}

/** Returns the names in a folder; none if it does not exist. @throws Error of readdir(3) */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}

/** Returns how many of the file names are addresses of the subnet. */
export function countReserved(names: readonly string[], subnet: Prefix): number {
  return names.filter((name) => {
    const address = parseIpAddress(name)
    return address !== null && typeof address === typeof subnet.address && containsAddress(subnet, address)
  }).length
}

/** host-local leaves out the first address, the gateway, and the broadcast address of IPv4. */
export function podAddressesOf(subnet: Prefix): number {
  return typeof subnet.address === 'number' ? 2 ** (32 - subnet.length) - 3 : 2 ** (128 - subnet.length) - 2
}

export function describeUse({ folder, subnet, reserved, pods }: SubnetUse): string {
  const room = podAddressesOf(subnet)
  const share = `${reserved} of the ${room < 2 ** 32 ? `${room} ` : ''}addresses of ${formatPrefix(subnet)}`
  return `${folder} reserves ${share}${pods === null ? '' : `, and this node has ${pluralize(pods, 'pod')}`}`
}

/** The remedy never removes the whole folder of a node with pods: their addresses would be given out twice. */
export function remedyForUse({ folder, reserved, pods }: SubnetUse): Remedy {
  if (pods !== null && reserved <= pods)
    return 'Run fewer pods on this node, or give the nodes larger subnets (a smaller SubnetLen in the network config, or a larger podCIDR in Kubernetes).'
  return steps(
    step('List the IDs of the pods that exist.', sh`crictl pods -q --no-trunc`),
    `In ${shellWord(folder)}, each file is named after a reserved address, and its first line is the ID of the pod.`,
    'Remove only the files whose pod is gone.',
  )
}

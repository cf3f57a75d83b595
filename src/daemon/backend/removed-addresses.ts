// The overlay device has one address of each family in the pod network, so the daemon removes any other one there.
import { type Prefix, parseIpv4, parseIpv6 } from '../../../dataplane/index.ts'
import type { Log } from '../../base/log.ts'
import type { LocalVtep } from './node.ts'

/** Warns of the removed addresses (`10.244.1.77/32`) that no daemon can have set for an earlier subnet. */
export function warnOfRemovedAddresses(removed: readonly string[], local: LocalVtep, log: Log): void {
  const foreign = removed.filter((text) => !local.networks.some(({ subnet }) => beginsSubnet(text, subnet)))
  if (foreign.length === 0) return
  const what = `removed ${foreign.join(', ')} from ${local.deviceName}, which holds only the node's address`
  log.warn('address-removed', `${what}. Put other addresses on a different device, such as lo.`)
}

/** Returns whether the text is the first address of a subnet that is as large as this one. */
function beginsSubnet(text: string, { address: own, length }: Prefix): boolean {
  const [host = '', hostLength] = text.split('/')
  const isIpv4 = typeof own === 'number'
  const address = isIpv4 ? parseIpv4(host) : parseIpv6(host)
  const bits = isIpv4 ? 32 : 128
  return address !== null && Number(hostLength) === bits && BigInt(address) % 2n ** BigInt(bits - length) === 0n
}

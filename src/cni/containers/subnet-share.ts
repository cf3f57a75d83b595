// Divides the node's subnet between `attach` and a container engine. Each keeps its own record of the addresses that it has
// given out, and Podman refuses a subnet of which the host has an address, so each gets one half with a separate bridge.

import { formatPrefix, overlaps, type Prefix, parseIpPrefix, prefixBehind } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { foreignRangeRemedy } from '../../host/foreign-bridges.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { readSubnetEnv, type SubnetEnv } from '../delegate-config.ts'

export interface ContainerHost {
  readonly subnetFile: string
  readonly stateDirectory: string
}

/** A half needs addresses for the network, the bridge, one container and broadcasts. */
const MIN_HOST_BITS = 3

/** The engine has the upper half, because the overlay device has the first address of the subnet. */
type Half = 'lower' | 'upper'

/** Returns subnet.env with one half of each subnet. @throws FlanneletteError `config-missing`, `config-invalid` */
export function readShare(subnetFile: string, half: Half): SubnetEnv {
  const whole = readWhole(subnetFile)
  return { ...whole, subnets: whole.subnets.map((text) => formatPrefix(halfOf(parseIpPrefix(text)!, half))) }
}

function readWhole(subnetFile: string): SubnetEnv {
  try {
    return readSubnetEnv(subnetFile)
  } catch (cause) {
    const remedy = steps(
      'If this host is not a node yet, run init or join first.',
      step('Otherwise wait until the daemon is ready.', sh`flannelette status --wait`),
    )
    throw new FlanneletteError('config-missing', (cause as Error).message, { remedy, cause })
  }
}

function halfOf(subnet: Prefix, half: Half): Prefix {
  const maxLength = (typeof subnet.address === 'number' ? 32 : 128) - MIN_HOST_BITS
  if (subnet.length > maxLength) {
    throw new FlanneletteError('config-invalid', `the subnet ${formatPrefix(subnet)} is too small for containers`, {
      remedy: `Give nodes subnets of /${maxLength} or larger in the network config.`,
    })
  }
  const lower = { ...subnet, length: subnet.length + 1 }
  return half === 'lower' ? lower : prefixBehind(lower)
}

/**
 * Docker's default bridge and the CNI plugin may have the whole subnet, and would give out the same addresses.
 * @throws FlanneletteError `network-overlap` if a bridge other than `ownBridge` is connected to a part of the share
 */
export async function refuseSharedAddresses({ subnets }: SubnetEnv, ownBridge: string | null): Promise<void> {
  const shares = subnets.map((text) => parseIpPrefix(text)!)
  for (const { ifname, addr_info = [], linkinfo } of await showJson<LinkInfo>('ip', ['address', 'show'])) {
    if (ifname === ownBridge || linkinfo?.info_kind !== 'bridge') continue
    for (const held of addr_info.map(({ local, prefixlen }) => `${local}/${prefixlen}`)) {
      const prefix = parseIpPrefix(held)
      const share = shares.find((half) => prefix !== null && overlaps(half, prefix))
      if (share === undefined) continue
      const message = `the bridge ${ifname} has ${held}, so another program gives out the addresses of ${formatPrefix(share)}`
      // A range that is wider than the node's subnet, which is twice the share, was not taken from that subnet.
      const move = prefix!.length < share.length - 1 ? foreignRangeRemedy(ifname) : null
      const remedy = move ?? 'Start the containers of this host with that program, or remove its network first.'
      throw new FlanneletteError('network-overlap', message, { remedy })
    }
  }
}

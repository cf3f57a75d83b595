// Frees the subnets of a predecessor, and makes the next start of this host's daemon ask for them.
import { type Ipv4Prefix, type Ipv6Prefix, samePrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { silentLog } from '../../base/log.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { podNetworks } from '../../daemon/node/node-plan.ts'
import { withStore } from '../../daemon/with-store.ts'
import { makeLease } from '../../model/lease/flannel-json.ts'
import { type LeaseKey, leaseKey } from '../../model/lease/lease.ts'
import { type PersistedLease, StateDirectory } from '../../model/state/state-directory.ts'
import { formatSubnetFile } from '../../model/state/subnet-file-text.ts'
import { releaseLease } from '../changes/node-removal.ts'
import type { HostSetup } from '../node/host-setup.ts'
import type { PredecessorHost } from './predecessor.ts'

/** The least of IPv6. The daemon writes the real MTU before it is ready. */
const PROVISIONAL_MTU_BYTES = 1280

/** @param options those of the node, with a login that may release the lease */
export async function startWithSubnets(
  predecessor: PredecessorHost,
  setup: HostSetup,
  options: RunOptions,
): Promise<void> {
  const { subnets, lease, invitation, evidence } = predecessor
  // The daemon takes a reservation of its address as it is.
  const isReservedForAddress = lease?.expiresAtMs === null && invitation === null && evidence.hasAddress
  const rawConfig = await withStore(options, async (store) => {
    if (lease !== null && !isReservedForAddress) await store.release(lease)
    return store.readNetworkConfig()
  })
  const state = new StateDirectory(options.stateDirectory, silentLog)
  const persisted = state.readLease()
  if (persisted === null) {
    setup.putFile(options.subnetFile, subnetFileWith(subnets, rawConfig))
  } else if (!samePrefix(persisted.lease.tunnels[0].subnet, subnets[0])) {
    await setup.stopNode()
    const { report } = setup.request
    // The node is stopped, so the command must go on to its start.
    await releaseLease(setup.options.run, report).catch((error: Error) => {
      report.warn(`the present lease of this node stays: ${error.message}`)
    })
    state.writeLease(withSubnets(persisted, subnets))
  }
}

/** A daemon without a state directory asks for the subnets in subnet.env, as flanneld does. */
function subnetFileWith(subnets: LeaseKey, rawConfig: string): string {
  return formatSubnetFile({
    ...podNetworks(parseNetworkConfig(rawConfig)),
    subnet: subnets.find((subnet): subnet is Ipv4Prefix => familyOf(subnet.address) === 'ipv4') ?? null,
    ipv6Subnet: subnets.find((subnet): subnet is Ipv6Prefix => familyOf(subnet.address) === 'ipv6') ?? null,
    mtuBytes: PROVISIONAL_MTU_BYTES,
    ipMasq: true,
  })
}

/** A daemon asks for the subnets of a lost lease, but does not forward by it. Its config and its underlay stay on record. */
function withSubnets(persisted: PersistedLease, [first, ipv6]: LeaseKey): PersistedLease {
  const { attributes, expiresAtMs, revision } = persisted.lease
  // The network may have gained or lost IPv6 since the predecessor ran.
  const [, ownIpv6] = leaseKey(persisted.lease)
  const subnets: LeaseKey = ownIpv6 === undefined ? [first] : [first, ipv6 ?? ownIpv6]
  return { ...persisted, lease: makeLease(subnets, attributes, expiresAtMs, revision), isLost: true }
}

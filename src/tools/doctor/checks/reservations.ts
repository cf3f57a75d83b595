// Compares the addresses that host-local has reserved with the pods of this node.

import { formatPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { podPortsOf } from '../../../host/pod-bridge.ts'
import { countReserved, describeUse, podAddressesOf, remedyForUse, type SubnetUse } from '../../../host/reservations.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { storeTermsOf } from '../../../model/status/store-terms.ts'
import { error, type Finding, note, ok, unreadable, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'
import { ownSubnets, podBridges } from './pod-bridges.ts'

export function podReservations(facts: Facts): Finding[] {
  const { reservations, links } = facts
  const subnets = ownSubnets(facts)
  if (subnets.length === 0) return []
  if (!reservations.readable) return [unreadable(`addresses that host-local has reserved: ${reservations.why}`)]
  const ports = !facts.unread.links ? podBridges(facts).flatMap((bridge) => podPortsOf(bridge, links)).length : null
  const uses = reservations.value.flatMap(({ path, names, usesBridge }) =>
    subnets.map((subnet) => ({
      folder: path,
      subnet,
      reserved: countReserved(names, subnet),
      pods: usesBridge && ports !== null ? ports + countRoutedPods(subnet, facts) : null,
    })),
  )
  const found = uses.filter(({ reserved }) => reserved > 0).map(evaluateUse)
  if (found.length > 0) return found
  // The pod of the daemon has only the default folder of its host.
  if (ports && storeTermsOf(facts.view.status?.lease).assignsSubnets) {
    return [
      unreadable(
        'addresses that host-local has reserved: this node has pods, but doctor sees none; run it on the host',
      ),
    ]
  }
  return [ok("host-local has reserved no address of this node's subnet")]
}

/** Calico gives each pod a host route in place of a port of a bridge. */
function countRoutedPods(subnet: Prefix, { routes }: Facts): number {
  const toHosts = routes[familyOf(subnet.address)].filter(({ dst }) => !dst.includes('/'))
  return toHosts.filter(({ dst, protocol }) => protocol !== 'kernel' && covers(formatPrefix(subnet), dst)).length
}

/** A few reservations without a pod are no fault: pods are being deleted at any time. */
function evaluateUse(use: SubnetUse): Finding {
  const { subnet, reserved, pods } = use
  const free = podAddressesOf(subnet) - reserved
  if (free <= 0) return error(`${describeUse(use)}: new pods cannot be created`, remedyForUse(use))
  if (pods === null) return note(`${describeUse(use)}; the pods of this node cannot be counted`)
  const stale = reserved - pods
  if (stale <= 0) return ok(describeUse(use))
  const isMany = stale >= podAddressesOf(subnet) / 10 || stale >= free
  return (isMany ? warning : note)(`${describeUse(use)}: reservations have outlived their pods`, remedyForUse(use))
}

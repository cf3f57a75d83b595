// Names the addresses of a Kubernetes Node that a start does not use, and the flags that its annotations overrule.
import { formatAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import { publicAddressFlag } from '../../host/underlay/choice.ts'
import { type Assignment, unusedPodCidrs } from '../../model/lease/assignment.ts'
import { networkOf, type PodNetworks } from '../../model/lease/lease.ts'
import type { OwnAddresses } from './own-addresses.ts'

/** What the start has chosen. */
interface Choice {
  readonly underlay: OwnAddresses['underlay'] & { readonly isChosenByOperator?: boolean }
  /** The addresses of `--public-ip` and `--public-ipv6`. */
  readonly flagged: readonly UnderlayAddress[]
  readonly networks: PodNetworks
}

/** Returns one sentence for each address or podCIDR without effect. */
export function passedOverAddresses(assignment: Assignment | null, choice: Choice): string[] {
  if (assignment === null) return []
  const enabled = IP_FAMILIES.filter((family) => networkOf(choice.networks, family) !== null)
  return [
    ...IP_FAMILIES.flatMap((family) => [...passedOverIn(family, assignment, choice)]),
    ...unusedPodCidrs(assignment.subnets, enabled),
  ]
}

/** Yields the sentences for one family. A flag overrides the annotation `node-public-ip`, and `public-ip-overwrite` both. */
function* passedOverIn(family: IpFamily, assignment: Assignment, { underlay, flagged }: Choice): Generator<string> {
  const { nodeName, addresses, internalAddresses = [] } = assignment
  const ofFamily = (list: readonly UnderlayAddress[]) => list.filter((address) => familyOf(address) === family)
  const [used] = ofFamily(underlay.addresses)
  const [flag] = ofFamily(flagged)
  const [local] = ofFamily(addresses.local)
  const [published] = ofFamily(addresses.published)
  const version = family === 'ipv4' ? '' : 'v6'
  const localName = `node-public-ip${version}`
  const publishedName = `public-ip${version}-overwrite`
  const ignored = (name: string, address: UnderlayAddress, why: string) =>
    `${name} ${formatAddress(address)} has no effect: ${why}`
  if (used === undefined) {
    const why = 'the network config has no tunnel over that family'
    if (local !== undefined) yield ignored(`the annotation ${localName}`, local, why)
    if (published !== undefined) yield ignored(`the annotation ${publishedName}`, published, why)
    return
  }
  if (flag !== undefined && local !== undefined && local !== flag) {
    yield ignored(`the annotation ${localName}`, local, `${publicAddressFlag(flag)} overrides it`)
  }
  if (flag !== undefined && published !== undefined && published !== flag) {
    yield `peers send to ${formatAddress(published)}: the annotation ${publishedName} overrides ${publicAddressFlag(flag)}`
  }
  const internal = ofFamily(internalAddresses)
  const isChosen = underlay.isChosenByOperator || (flag ?? local ?? published) !== undefined
  if (!isChosen && internal.length > 0 && !internal.includes(used)) {
    const address = formatAddress(internal[0]!)
    yield `peers send to ${formatAddress(used)}, not to the InternalIP ${address} of the Node ${nodeName}; to use that, set its annotation ${localName}=${address}`
  }
}

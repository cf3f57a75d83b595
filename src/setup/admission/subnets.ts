// Chooses the subnets of a host. Only the first host does so, because a host may write no other lease than its own.
import { formatPrefix, overlaps, type Prefix } from '../../../dataplane/index.ts'
import type { SubnetRange } from '../../config/subnet-range.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { allocateAvoiding, fitsRange, lowestSubnet } from '../../model/lease/allocate.ts'
import { parseSubnetKey } from '../../model/lease/flannel-json.ts'
import { LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import { type LeaseKey, leaseKey } from '../../model/lease/lease.ts'
import { LoginRefusedError } from '../logins/login-request.ts'
import type { ListedNode } from '../node-list.ts'
import { configOf, type Register, type RootConnection } from './register.ts'

export function subnetsOf({ lease, record }: ListedNode): Prefix[] {
  return [...leaseKey(lease), ...(record?.subnets ?? [])]
}

/** Returns whether the network could assign the subnet, and no node but `own` has any part of it. */
export function isFree(subnet: Prefix, register: Pick<Register, 'nodes' | 'config'>, own: readonly ListedNode[] = []) {
  const { ipv4, ipv6 } = configOf(register)
  if (![ipv4, ipv6].some((range) => range !== null && fitsRange(range, subnet))) return false
  return !register.nodes.some((node) => !own.includes(node) && subnetsOf(node).some((held) => overlaps(held, subnet)))
}

/**
 * Resolves with a subnet of each family of the network: the first wanted one that is free, else any free one.
 * @param own the nodes whose subnets count as free
 * @throws LoginRefusedError if a range is full
 */
export async function chooseHostSubnets(
  { calls }: RootConnection,
  register: Register,
  wanted: readonly Prefix[],
  own: readonly ListedNode[],
): Promise<LeaseKey> {
  const { ipv4, ipv6 } = configOf(register)
  const { pairs } = await calls.range(keysUnder(LAST_HOLDERS_PREFIX))
  const former = pairs.flatMap(({ key }) => parseSubnetKey(key.slice(LAST_HOLDERS_PREFIX.length)) ?? [])
  const taken = register.nodes.flatMap(subnetsOf)
  const choose = (range: SubnetRange<Prefix>): Prefix => {
    const subnet =
      wanted.find((wish) => fitsRange(range, wish) && isFree(wish, register, own)) ??
      allocateAvoiding(range, taken, former, taken.length === 0 ? lowestSubnet : Math.random)
    if (subnet !== null) return subnet
    throw new LoginRefusedError('out-of-subnets', `all subnets of ${formatPrefix(range.network)} are taken`)
  }
  return [ipv4, ipv6].filter((range) => range !== null).map(choose) as [Prefix, ...Prefix[]]
}

// The subnets that a network config assigns, by flannel's rules: defaults, derived fields, and checks in flannel's
// order. The rules are the same for both families, with addresses as bigints.
import {
  formatAddress,
  formatPrefix,
  type Ipv4Prefix,
  type Ipv6Prefix,
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  overlaps,
  type Prefix,
} from '../../dataplane/index.ts'
import { invalid } from './config-error.ts'

/** Subnets that can be assigned. Addresses are unsigned: 32-bit numbers for IPv4, 128-bit bigints for IPv6. */
export interface SubnetRange<Network extends Prefix = Ipv4Prefix> {
  readonly network: Network
  /** Prefix length of a node's subnet, 2 to 30 (IPv6: 126). */
  readonly subnetLength: number
  readonly subnetMin: Network['address']
  readonly subnetMax: Network['address']
}

/** Values of the config; `null` and 0 both mean absent, as in flannel. */
interface GivenRange<Network extends Prefix> {
  readonly network: Network | null
  readonly length: number | null
  readonly min: Network['address'] | null
  readonly max: Network['address'] | null
}

/** The differences between the address families. */
interface Family<Network extends Prefix = Prefix> {
  /** Prefix of the names of its fields: `IPv6SubnetLen`. */
  readonly prefix: string
  readonly bits: number
  /** Length of a subnet in a network with room for four subnets. */
  readonly defaultLength: number
  readonly example: string
  /** Ranges that contain no pod addresses. */
  readonly unusable: readonly Prefix[]
  toAddress(value: bigint): Network['address']
}

export const IPV4_RULES: Family<Ipv4Prefix> = {
  prefix: '',
  bits: 32,
  defaultLength: 24,
  example: '10.244.0.0/16',
  unusable: NON_UNICAST_PREFIXES,
  toAddress: Number,
}

export const IPV6_RULES: Family<Ipv6Prefix> = {
  prefix: 'IPv6',
  bits: 128,
  defaultLength: 64,
  example: 'fd00:10:244::/48',
  unusable: NON_UNICAST_IPV6_PREFIXES,
  toAddress: BigInt,
}

/** @throws FlanneletteError `config-invalid` naming the field; the first failure in flannel's order wins */
export function subnetRange<P extends Prefix>(family: Family<P>, given: GivenRange<P>): SubnetRange<P> {
  const { prefix, toAddress } = family
  const format = (value: bigint) => formatAddress(toAddress(value))
  const network = requireNetwork(family, given.network)
  const length = checkedLength(family, network, given.length ?? 0)
  const size = 1n << BigInt(family.bits - length)
  const first = BigInt(network.address)
  const end = first + (1n << BigInt(family.bits - network.length))
  // The first subnet is left out on purpose: its address is that of the network itself.
  const min = BigInt(given.min || first + size)
  const max = BigInt(given.max || end - size)
  const bounds = Object.entries({ [`${prefix}SubnetMin`]: min, [`${prefix}SubnetMax`]: max })
  for (const [field, value] of bounds) {
    if (value >= first && value < end) continue
    throw invalid(field, `${format(value)} lies outside ${prefix}Network ${formatPrefix(network)}`)
  }
  for (const [field, value] of bounds) {
    if (value % size !== 0n) throw invalid(field, `${format(value)} is not the first address of a /${length}`)
  }
  if (min > max) throw invalid(`${prefix}SubnetMin`, `${format(min)} is above ${prefix}SubnetMax ${format(max)}`)
  return { network, subnetLength: length, subnetMin: toAddress(min), subnetMax: toAddress(max) }
}

function requireNetwork<Network extends Prefix>(family: Family, network: Network | null): Network {
  const name = `${family.prefix}Network`
  if (network === null || (network.length === 0 && BigInt(network.address) === 0n)) {
    throw invalid(name, 'is missing', `Add it, for example "${name}": "${family.example}".`)
  }
  const special = family.unusable.find((prefix) => overlaps(prefix, network))
  if (special === undefined) return network
  throw invalid(
    name,
    `${formatPrefix(network)} overlaps ${formatPrefix(special)}, which cannot be used for pods`,
    `Use a private network, for example ${family.example}.`,
  )
}

/** Checks that a subnet has at least two bits for pods, and a network at least two bits for subnets. */
function checkedLength({ prefix, bits, defaultLength }: Family, network: Prefix, given: number): number {
  const text = formatPrefix(network)
  if (given > bits - 2)
    throw invalid(`${prefix}SubnetLen`, `${given} is larger than ${bits - 2}: a subnet needs room for pods`)
  if (given !== 0) {
    if (given >= network.length + 2) return given
    throw invalid(`${prefix}SubnetLen`, `${given} leaves fewer than four subnets in ${prefix}Network ${text}`)
  }
  if (network.length > bits - 4) {
    throw invalid(`${prefix}Network`, `${text} is too small for four subnets`, `Use a /${bits - 4} or larger.`)
  }
  return network.length <= defaultLength - 2 ? defaultLength : network.length + 2
}

// The rules that propose underlay interfaces: one for each flag, and those that apply without flags. choice.ts evaluates
// the proposals.
import { formatAddress, parseIpAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import { shellWord } from '../../base/text.ts'
import type { AddressInfo, LinkInfo } from '../ip.ts'
import { addressOf, carries, usableAddresses } from './addresses.ts'
import { defaultRoutes, hopsOf, isLoopback, isPort, type UnderlayFacts } from './topology.ts'

export const INET_NAMES = { inet: 'IPv4', inet6: 'IPv6' } as const

export interface Proposal {
  readonly link: LinkInfo
  /** The addresses that the rule names. In a family without one, any address of the interface will do. */
  readonly named?: readonly AddressInfo[]
  /** Source address of the route that leads to the interface. */
  readonly source?: string | undefined
  /** What leads from the rule to the interface, as a phrase, unless that is obvious. */
  readonly detail?: string | undefined
}

export interface UnderlayRule {
  /** The flag with its value, or a phrase. */
  readonly name: string
  /** The best one first. */
  readonly proposals: readonly Proposal[]
  /** The sentence for a rule without proposals. */
  readonly whyNone: string
  /** True if the rule may match interfaces that the operator did not think of. */
  readonly isPattern?: true
  /** True if the rule proposes another interface as soon as a link and its routes are gone. */
  readonly followsRoutes?: true
}

/** `--iface`: an address, a name, an alternative name, or the label of an address. */
export function byWord(word: string, facts: UnderlayFacts, previous: readonly UnderlayAddress[]): UnderlayRule {
  const name = `--iface ${shellWord(word)}`
  const address = parseIpAddress(word)
  if (address !== null) return byLocalAddress(address, name, facts)
  return { name, proposals: withName((one) => one === word, facts, previous), whyNone: `there is no interface ${word}` }
}

/** The interfaces that have an address. */
export function byLocalAddress(address: UnderlayAddress, name: string, facts: UnderlayFacts): UnderlayRule {
  const proposals = withAddresses((info) => addressOf(info) === address, facts)
  return { name, proposals, whyNone: `no interface has the address ${formatAddress(address)}` }
}

/** `--iface-regex`: addresses before names, as in flannel. A match in one family selects the interface for both. */
export function byPattern(
  pattern: RegExp,
  families: readonly AddressInfo['family'][],
  facts: UnderlayFacts,
  previous: readonly UnderlayAddress[],
): UnderlayRule {
  // Every interface has an address in fe80::/64, and its random digits would match many patterns.
  const isMatch = ({ family, local }: AddressInfo) =>
    families.includes(family) && !local.startsWith('fe80:') && pattern.test(local)
  const matchedFamilies = ({ named = [] }: Proposal) => new Set(named.map(({ family }) => family)).size
  const matches = withAddresses(isMatch, facts).sort((one, other) => matchedFamilies(other) - matchedFamilies(one))
  return {
    name: `--iface-regex ${pattern.source}`,
    proposals: [...matches, ...withName((name) => pattern.test(name), facts, previous)],
    whyNone: 'no interface has an address or name that matches',
    isPattern: true,
  }
}

/** `--iface-can-reach`: the interface that has the source address of the route. */
export function byReach(target: UnderlayAddress, facts: UnderlayFacts): UnderlayRule {
  const { prefsrc: source, dev } = facts.routeToReach ?? {}
  const holders = withAddresses(({ local }) => local === source, facts).map(({ link }) => link)
  const links = holders.length === 1 ? holders : facts.links.filter(({ ifname }) => ifname === dev)
  const proposals = links.map((link) => ({ link, source }))
  return {
    name: `--iface-can-reach ${formatAddress(target)}`,
    proposals,
    whyNone: 'there is no route',
    followsRoutes: true,
  }
}

/** The interfaces by which default routes of all these families leave. */
export function byDefaultRoute(families: readonly AddressInfo['family'][], facts: UnderlayFacts): UnderlayRule {
  const name = 'default route'
  const lists = families.map((family) => ofDefaultRoutes(family, facts))
  const missing = families.find((_, index) => lists[index]!.length === 0)
  if (missing !== undefined) {
    const type = defaultRoutes(facts.routes[missing])[0]?.type
    const route = `${INET_NAMES[missing]} default route`
    const whyNone = type === undefined ? `there is no ${route} in the main table` : `the ${route} is of type ${type}`
    return { name, proposals: [], whyNone }
  }
  const proposals = lists[0]!.filter(({ link }) => lists.every((list) => list.some((other) => other.link === link)))
  const used = families.map((family, index) => `${INET_NAMES[family]} ${namesOf(lists[index]!)}`)
  return {
    name,
    proposals,
    whyNone: `the default routes use different interfaces, ${used.join(' and ')}`,
    followsRoutes: true,
  }
}

function ofDefaultRoutes(family: AddressInfo['family'], facts: UnderlayFacts): Proposal[] {
  return defaultRoutes(facts.routes[family]).flatMap((route) => {
    const hops = hopsOf(route, facts).map((link) => ({ link }))
    const detail = hops.length > 1 ? `next hops on ${namesOf(hops)}` : undefined
    // Unnumbered uplinks have no address: the route takes its source address from a loopback device.
    const sources = withAddresses(({ local }) => local === route.prefsrc, facts).filter(({ link }) => isLoopback(link))
    return [...hops, ...sources].map((proposal) => ({ ...proposal, detail }))
  })
}

function namesOf(proposals: readonly Proposal[]): string {
  return [...new Set(proposals.map(({ link }) => link.ifname))].join(', ')
}

function withAddresses(matches: (info: AddressInfo) => boolean, { links }: UnderlayFacts): Proposal[] {
  return links.flatMap((link) => {
    const named = (link.addr_info ?? []).filter(matches)
    return named.length === 0 ? [] : [{ link, named }]
  })
}

/** Names before alternative names before labels. Last come the devices that have taken over from a matching interface. */
function withName(
  matches: (name: string) => boolean,
  facts: UnderlayFacts,
  previous: readonly UnderlayAddress[],
): Proposal[] {
  const links = [
    ...facts.links.filter(({ ifname }) => matches(ifname)),
    ...facts.links.filter(({ altnames = [] }) => altnames.some(matches)),
  ]
  const labelled = withAddresses(({ label }) => label !== undefined && matches(label), facts)
  return [
    ...links.map((link) => ({ link })),
    ...labelled.filter(({ link }) => !links.includes(link)),
    ...links.flatMap((lower) => {
      const detail = `upper device of ${lower.ifname}`
      return upperDevices(lower, facts, previous).map((link) => ({ link, detail }))
    }),
  ]
}

/**
 * The masters of a port. An interface without an address may have many VLANs, of which only one that has this node's
 * previous address is known to be the right one.
 */
function upperDevices(lower: LinkInfo, facts: UnderlayFacts, previous: readonly UnderlayAddress[]): LinkInfo[] {
  const master = isPort(lower) ? facts.links.find(({ ifname }) => ifname === lower.master) : undefined
  if (master !== undefined) return [master, ...upperDevices(master, facts, previous)]
  if (usableAddresses(lower).length > 0) return []
  return facts.links.filter((upper) => upper.link === lower.ifname && previous.some((one) => carries(upper, one)))
}

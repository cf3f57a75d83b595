// Chooses interface and addresses of this node on the underlay, as a pure function of the output of `ip`. Rules propose
// interfaces (rules.ts), addresses.ts picks an address of each family, and address-cases.ts decides whether the node moves.

import {
  containsAddress,
  formatAddress,
  formatPrefix,
  type Prefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import type { UnderlayFamilies } from '../../config/backend-config.ts'
import type { UnderlayOptions } from '../../config/options.ts'
import type { AddressInfo, LinkInfo } from '../ip.ts'
import { DEVICE_ALIAS } from '../routes/route-entry.ts'
import { type NodeSituation, nodeAction } from './address-cases.ts'
import { addressBlocker, addressOf, carries, preferredAddress, usableAddresses } from './addresses.ts'
import {
  DetachedError,
  isAttachedAsBefore,
  isOnLink,
  isVpn,
  type LastUnderlay,
  type PrimaryUplink,
  type UnderlayAttachment,
} from './attachment.ts'
import {
  byDefaultRoute,
  byLocalAddress,
  byPattern,
  byReach,
  byWord,
  INET_NAMES,
  type Proposal,
  type UnderlayRule,
} from './rules.ts'
import {
  defaultRoutes,
  egressOf,
  hasCarrier,
  hopsOf,
  isLoopback,
  isPort,
  type UnderlayFacts,
  vrfOf,
} from './topology.ts'

export interface UnderlayInterface {
  /** The interface by which packets leave. */
  readonly name: string
  /** Addresses that sockets bind to: one of each family that has tunnels, IPv4 first. IPv6 addresses are bigints. */
  readonly addresses: readonly [UnderlayAddress, ...UnderlayAddress[]]
  /** The usable addresses of all interfaces of this host. Default: `addresses`. */
  readonly hostAddresses?: readonly UnderlayAddress[]
  /** The loopback or dummy device that holds an address. Default: the interface has all of them. */
  readonly loopback?: string | undefined
  /** The VRF of the interface, if it is in one. */
  readonly vrf?: string | undefined
  readonly mtuBytes: number
  /** The reasons for interface and addresses, phrases for the operator. */
  readonly how: string
  /** Reasons why earlier flags were not usable, a sentence each. */
  readonly passedOver: readonly string[]
  /** True if a flag or an annotation has selected the interface. Default: false. */
  readonly isChosenByOperator?: boolean
  /** Of the first address. Default: it is not known. */
  readonly attachment?: UnderlayAttachment
}

/** What the node knows beside its flags. */
export interface UnderlayRequest {
  readonly families: UnderlayFamilies
  /** What is chosen where no interface has `families`. Default: nothing. */
  readonly sufficient?: UnderlayFamilies | undefined
  /** The pod networks, and the subnets of an earlier lease. */
  readonly podPrefixes: readonly Prefix[]
  /** The addresses by which peers may know this node; empty for a new node. */
  readonly previous: readonly UnderlayAddress[]
  /** Default: the node is new. */
  readonly last?: LastUnderlay | undefined
  /** Addresses of this host that the operator has put on the Kubernetes Node. Default: none. */
  readonly annotated?: readonly UnderlayAddress[]
  /** True while an address is about to become usable, so that no family may be left out. Default: false. */
  readonly needsAllFamilies?: boolean
  /** A running node follows its address even to an interface that no flag names. Default: the node starts. */
  readonly isRunning?: boolean
}

/** The families of which the tunnels need an address. */
const NEEDED_FAMILIES = { ipv4: ['inet'], ipv6: ['inet6'], dual: ['inet', 'inet6'] } as const

/** Most rejected addresses that are named for a family: a load balancer has hundreds. */
const NAMED_ADDRESSES = 3

/**
 * Returns the first usable interface of `--iface`, `--iface-regex` and `--iface-can-reach`. Without these flags it is the
 * interface of the public address, else of the previous address, else of the default route. An annotated address
 * precedes all of them, unless a flag sets the public address of its family.
 * @throws FlanneletteError `interface-unsuitable`; its remedy lists the usable interfaces
 */
export function chooseUnderlay(
  facts: UnderlayFacts,
  options: UnderlayOptions,
  request: UnderlayRequest,
): UnderlayInterface {
  try {
    return new Choice(facts, options, request).made()
  } catch (error) {
    if (request.needsAllFamilies || !(error instanceof FlanneletteError)) throw error
    if (request.sufficient !== undefined)
      return new Choice(facts, options, { ...request, families: request.sufficient }).made()
    const partial = request.families === 'dual' ? withMissingFamily(facts, options, request) : null
    if (partial === null) throw error
    return partial
  }
}

/**
 * Returns the underlay of a node that has run with both families, and has only one now. The node keeps its previous address of
 * the other family, as a running node does, and that tunnel works again when the host gets an address. Returns `null` for a new
 * node, and after a change of the flags.
 */
function withMissingFamily(
  facts: UnderlayFacts,
  options: UnderlayOptions,
  request: UnderlayRequest,
): UnderlayInterface | null {
  const { last, previous, isRunning } = request
  const previousIpv6 = previous.find((address) => typeof address === 'bigint')
  if (typeof last?.address !== 'number' || previousIpv6 === undefined) return null
  const chooseFor = (families: UnderlayFamilies) => {
    const underlay = orNull(() => new Choice(facts, options, { ...request, families }).made())
    const hasSameFlags = last.attachment === undefined || underlay?.attachment?.flags === last.attachment.flags
    return hasSameFlags ? underlay : null
  }
  const overIpv4 = chooseFor('ipv4')
  if (overIpv4 !== null) return { ...overIpv4, addresses: [overIpv4.addresses[0], previousIpv6] }
  // The IPv4 address identifies the node, so only its own IPv6 address shows that this host is not a copy.
  const overIpv6 = isRunning ? null : chooseFor('ipv6')
  if (overIpv6?.addresses[0] !== previousIpv6) return null
  return {
    ...overIpv6,
    addresses: [last.address, previousIpv6],
    ...(last.attachment && { attachment: last.attachment }),
  }
}

/** A usable proposal. */
interface Candidate {
  readonly underlay: UnderlayInterface
  readonly link: LinkInfo
}

/** The result of the flags, or else of the default route. */
interface Selection {
  /** The first rule that has a usable interface; else the last rule. */
  readonly rule: UnderlayRule
  readonly selected?: Candidate
  /** Why rules have no usable interface, a sentence each. */
  readonly passedOver: readonly string[]
}

class Choice {
  readonly #facts: UnderlayFacts
  readonly #options: UnderlayOptions
  readonly #request: UnderlayRequest
  readonly #families: readonly AddressInfo['family'][]
  /** The flags that select an interface, with their values. */
  readonly #flags: string

  constructor(facts: UnderlayFacts, options: UnderlayOptions, request: UnderlayRequest) {
    this.#facts = facts
    this.#options = options
    this.#request = request
    this.#families = NEEDED_FAMILIES[request.families]
    this.#flags = this.#rulesOfInterfaceFlags()
      .map(({ name }) => name)
      .join(' ')
  }

  made(): UnderlayInterface {
    const { last, isRunning = false } = this.#request
    const flagged = this.#rulesOfFlags()
    const hasFlags = flagged.length > 0
    const rules = hasFlags ? flagged : [byDefaultRoute(this.#families, this.#facts)]
    const selection = this.#select(rules, hasFlags)
    const holder = this.#withSameIdentity(rules)
    const primary = last?.attachment?.primary
    const returned = primary && this.#returnedUplink(primary)
    const action = nodeAction({
      ...this.#describeLastChoice(),
      ...this.#describeSelection(selection),
      isRunning,
      hasFlags,
      hasLeaseAddress: holder !== undefined,
      isPrimaryBack: returned !== undefined,
    })
    switch (action) {
      case 'keep':
        return withPrimary(holder!.underlay, primary)
      case 'select':
      case 'stay': {
        const underlay = action === 'select' ? this.#take(selection) : this.#stay(last!, selection)
        return hasFlags ? { ...underlay, isChosenByOperator: true } : withPrimary(underlay, primary)
      }
      case 'fail-over': {
        const left = last?.attachment && { interface: last.attachment.interface, address: last.address }
        return withPrimary(this.#take(selection), primary ?? left)
      }
      case 'fail-back':
        return returned!.underlay
      case 'refuse':
        throw this.#unsuitable(selection.passedOver.join('; '))
    }
  }

  #select(rules: readonly UnderlayRule[], areFlags: boolean): Selection {
    const passedOver: string[] = []
    for (const rule of rules) {
      const outcome = this.#bestOf(rule)
      if (typeof outcome !== 'string') return { rule, selected: outcome, passedOver }
      passedOver.push(areFlags ? `${outcome} (${rule.name})` : outcome)
    }
    return { rule: rules.at(-1)!, passedOver }
  }

  #describeLastChoice(): Pick<NodeSituation, 'isNew' | 'flags' | 'wasInVpn'> {
    const { last } = this.#request
    if (last?.attachment === undefined) return { isNew: last === undefined, flags: 'unknown', wasInVpn: false }
    const { attachment } = last
    return {
      isNew: false,
      flags: attachment.flags === this.#flags ? 'same' : 'changed',
      wasInVpn: attachment.isVpn ?? isVpn({ ifname: attachment.interface }),
    }
  }

  #describeSelection({
    rule,
    selected,
  }: Selection): Pick<NodeSituation, 'selectedBy' | 'isSameNetwork' | 'isTargetOnLink'> {
    const { last } = this.#request
    const { ifaceCanReach } = this.#options
    if (selected === undefined) {
      const isUnrouted = rule.followsRoutes && ifaceCanReach !== undefined && this.#facts.routeToReach === null
      return { selectedBy: isUnrouted ? 'no-route' : 'nothing', isSameNetwork: false, isTargetOnLink: false }
    }
    return {
      selectedBy: rule.followsRoutes ? 'route' : 'name',
      isSameNetwork: last !== undefined && isAttachedAsBefore(selected.link, last),
      isTargetOnLink: ifaceCanReach !== undefined && isOnLink(selected.link, ifaceCanReach),
    }
  }

  #take({ rule, selected, passedOver }: Selection): UnderlayInterface {
    const { underlay } = selected!
    return { ...underlay, passedOver: [...passedOver, ...this.#overruledFlags(rule, underlay)] }
  }

  /** Returns the node's last interface. @throws DetachedError if only another one is usable */
  #stay(last: LastUnderlay, { rule, selected, passedOver }: Selection): UnderlayInterface {
    const own = this.#lastInterface(last)
    if (typeof own === 'string') {
      const other = selected ?? this.#bestOf(byDefaultRoute(this.#families, this.#facts))
      if (typeof other === 'string') throw this.#unsuitable(passedOver.join('; '))
      throw new DetachedError(last, other.link.ifname)
    }
    if (selected === undefined || selected.link === own.link) return { ...own.underlay, passedOver }
    const refusal = `${selected.link.ifname} is in another network, and only --iface moves the node there (${rule.name})`
    return { ...own.underlay, passedOver: [...passedOver, refusal] }
  }

  /** Any other address of that interface does not count, because its cable may lead to another device now. */
  #returnedUplink(primary: PrimaryUplink): Candidate | undefined {
    const name = 'uplink that this node had lost'
    const works = ({ link }: Proposal) => hasCarrier(link)
    const proposals = byLocalAddress(primary.address, name, this.#facts).proposals.filter(works)
    const routed = byDefaultRoute(this.#families, this.#facts).proposals.find(works)
    if (routed?.link.ifname === primary.interface) proposals.push(routed)
    const outcome = this.#bestOf({ name, proposals, whyNone: '' })
    return typeof outcome === 'string' ? undefined : outcome
  }

  /** The interface that the node has used so far, or why it is not usable. */
  #lastInterface({ address, attachment }: LastUnderlay): Candidate | string {
    const name = 'interface that this node has used so far'
    const proposals = [
      ...byLocalAddress(address, name, this.#facts).proposals,
      ...(attachment === undefined ? [] : byWord(attachment.interface, this.#facts, this.#request.previous).proposals),
    ].filter(({ link }) => link.flags.includes('UP'))
    return this.#bestOf({ name, proposals, whyNone: '' })
  }

  #rulesOfFlags(): UnderlayRule[] {
    const annotated = this.#annotated
    if (annotated !== undefined) {
      const name = typeof annotated === 'number' ? 'node-public-ip' : 'node-public-ipv6'
      return [byLocalAddress(annotated, `annotation ${name} ${formatAddress(annotated)}`, this.#facts)]
    }
    const rules = this.#rulesOfInterfaceFlags()
    const [address] = this.#published
    if (rules.length > 0 || address === undefined) return rules
    return [byLocalAddress(address, `${publicAddressFlag(address)} ${formatAddress(address)}`, this.#facts)]
  }

  #rulesOfInterfaceFlags(): UnderlayRule[] {
    const { ifaces, ifaceRegexes, ifaceCanReach } = this.#options
    const { previous } = this.#request
    return [
      ...ifaces.map((word) => byWord(word, this.#facts, previous)),
      ...ifaceRegexes.map((pattern) => byPattern(pattern, this.#families, this.#facts, previous)),
      ...(ifaceCanReach === undefined ? [] : [byReach(ifaceCanReach, this.#facts)]),
    ]
  }

  /** One sentence if an annotation has selected an interface that the flags do not propose. */
  #overruledFlags(applied: UnderlayRule, { name, loopback }: UnderlayInterface): string[] {
    const rules = this.#annotated === undefined ? [] : this.#rulesOfInterfaceFlags()
    const proposed = rules.flatMap(({ proposals }) => proposals.map(({ link }) => link.ifname))
    if (rules.length === 0 || proposed.includes(name) || proposed.includes(loopback ?? name)) return []
    return [`${rules[0]!.name} has no effect: the ${applied.name} selects ${name}`]
  }

  /** The first annotated address that no flag overrules. */
  get #annotated(): UnderlayAddress | undefined {
    return this.#published.find((one) => one !== this.#options.publicIp && one !== this.#options.publicIpv6)
  }

  /** The public addresses that flags or else annotations set, of the needed families. */
  get #published(): UnderlayAddress[] {
    const { publicIp, publicIpv6 } = this.#options
    const annotated = (type: 'number' | 'bigint') => this.#request.annotated?.find((address) => typeof address === type)
    return this.#families.flatMap(
      (family) => (family === 'inet' ? (publicIp ?? annotated('number')) : (publicIpv6 ?? annotated('bigint'))) ?? [],
    )
  }

  /** The interface that has the previous address, whether or not a rule proposes it. */
  #withSameIdentity(rules: readonly UnderlayRule[]): Candidate | undefined {
    const holders = this.#request.previous.map((one) =>
      byLocalAddress(one, "address of this node's lease", this.#facts),
    )
    const outcomes = [...rules, ...holders].map((rule) => this.#bestOf(rule))
    return firstWorking(outcomes.filter((one) => typeof one !== 'string').filter((one) => this.#keepsIdentity(one)))
  }

  #keepsIdentity({ underlay, link }: Candidate): boolean {
    return this.#request.previous.includes(underlay.addresses[0]) && link.flags.includes('UP')
  }

  /** The best usable proposal of a rule, or why there is no such proposal. */
  #bestOf(rule: UnderlayRule): Candidate | string {
    const outcomes = rule.proposals.map((proposal) => this.#evaluate(proposal, rule))
    const usable = outcomes.filter((one) => typeof one !== 'string')
    const same = usable.filter((one) => this.#keepsIdentity(one))
    return firstWorking(same) ?? firstWorking(usable) ?? ([...new Set(outcomes)].join(', ') || rule.whyNone)
  }

  /** The underlay that a proposal results in, or why it is not usable. */
  #evaluate(proposal: Proposal, rule: Pick<UnderlayRule, 'name' | 'isPattern'>): Candidate | string {
    const { link, detail } = proposal
    const blocker = this.#linkBlocker(link, rule.isPattern === true)
    if (blocker !== null) return `${link.ifname} ${blocker}`
    const picked = []
    for (const family of this.#families) {
      const address = this.#pickAddress(proposal, family)
      if (typeof address === 'string') return address
      picked.push(address)
    }
    const isCandidate = (one: LinkInfo) => this.#linkBlocker(one, true) === null
    const egress = isLoopback(link) ? egressOf(this.#families[0]!, this.#facts, isCandidate) : link
    if (egress === undefined) return `${link.ifname} is a loopback device, and no route leads out of this host`
    const loopback = picked.map(({ holder }) => holder).find(isLoopback)?.ifname
    if (loopback !== undefined && !hasCarrier(egress)) return `${egress.ifname} has no carrier`
    const vrf = vrfOf(link)
    const reasons = [
      rule.name,
      detail,
      vrf && `in VRF ${vrf}`,
      loopback && `the address is on ${loopback}, packets leave by ${egress.ifname}`,
      ...picked.flatMap(({ rejected }) => rejected.slice(0, NAMED_ADDRESSES)),
    ]
    const [first, ...others] = picked.map(({ best }) => addressOf(best))
    const how = reasons.filter((one) => one !== undefined).join('; ')
    const { ifname: name, mtu: mtuBytes } = egress
    const attachment = {
      interface: link.ifname,
      prefixLength: picked[0]!.best.prefixlen,
      flags: this.#flags,
      isVpn: isVpn(link),
    }
    const addresses = [first!, ...others] as const
    return { link, underlay: { name, addresses, loopback, vrf, mtuBytes, how, passedOver: [], attachment } }
  }

  /**
   * Why an interface cannot be the underlay; `null` if it can. An uplink with an address inside the pod network is
   * accepted here: then the network config is wrong, which a later check reports. `isGuess`: no flag names the interface.
   */
  #linkBlocker(link: LinkInfo, isGuess: boolean): string | null {
    if (link.ifalias === DEVICE_ALIAS) return 'is our own overlay device'
    if (isPort(link)) return `is a port of ${link.master}`
    if (link.linkinfo?.info_kind === 'vrf') return 'is a VRF, not one of its interfaces'
    if (!(link.mtu > 0)) return 'has no MTU'
    const addresses = usableAddresses(link).map(addressOf)
    const pods = this.#request.podPrefixes.find((prefix) => addresses.some((one) => containsAddress(prefix, one)))
    if (pods === undefined || !(isGuess || link.linkinfo?.info_kind === 'bridge')) return null
    const defaults = this.#families.flatMap((family) => defaultRoutes(this.#facts.routes[family]))
    const isUplink = defaults.some((route) => hopsOf(route, this.#facts).includes(link))
    return isUplink ? null : `has an address of the pod network ${formatPrefix(pods)}`
  }

  /** The address of a family with the device that holds it, or why there is no such address. */
  #pickAddress({ link, named = [], source }: Proposal, family: AddressInfo['family']) {
    const published = this.#published
    const ofFamily = (infos: readonly AddressInfo[] = []) => infos.filter((info) => info.family === family)
    // Peers send to the public address, so sockets bind to it also where a loopback device holds it.
    const holders = [link, ...this.#facts.links.filter(isLoopback)]
    const local = ofFamily(holders.flatMap(usableAddresses)).filter((info) => published.includes(addressOf(info)))
    const offered = ofFamily(ofFamily(named).length > 0 ? named : link.addr_info)
    const usable = [...new Set([...offered, ...local])].filter((info) => addressBlocker(info) === null)
    if (usable.length === 0) {
      const why = offered[0] === undefined ? '' : `: ${offered[0].local} ${addressBlocker(offered[0])}`
      return `interface ${link.ifname} has no usable ${INET_NAMES[family]} address${why}`
    }
    const { best, rejected } = preferredAddress(usable, { published, previous: this.#request.previous, source })
    return { best, rejected, holder: holders.find((one) => carries(one, addressOf(best))) ?? link }
  }

  #unsuitable(message: string): FlanneletteError {
    const usable = this.#facts.links.flatMap((link) => {
      const outcome = this.#evaluate({ link }, { name: '', isPattern: true })
      if (typeof outcome === 'string') return []
      return [`${link.ifname} (${outcome.underlay.addresses.map(formatAddress).join(', ')})`]
    })
    const kinds = this.#families.map((family) => INET_NAMES[family]).join(' and an ')
    const isPublicAlone = this.#rulesOfFlags()[0]?.name.startsWith('--public-ip') === true
    const flag = this.#annotated === undefined ? '--iface' : 'the annotation'
    const advice = isPublicAlone
      ? 'If this host is behind NAT, keep --public-ip, and also choose one of these interfaces with --iface'
      : `Choose one of these interfaces with ${flag}`
    const remedy =
      usable.length === 0
        ? `First give an interface an ${kinds} address outside the pod network.`
        : `${advice}: ${usable.join(', ')}.`
    return new FlanneletteError('interface-unsuitable', message, { remedy })
  }
}

function withPrimary(underlay: UnderlayInterface, primary: PrimaryUplink | undefined): UnderlayInterface {
  const { attachment } = underlay
  if (primary === undefined || attachment === undefined || attachment.interface === primary.interface) return underlay
  return { ...underlay, attachment: { ...attachment, primary } }
}

/** Prefers an interface with a carrier, and among these one that is not a loopback device. */
function firstWorking(candidates: readonly Candidate[]): Candidate | undefined {
  const working = candidates.filter(({ link }) => hasCarrier(link))
  return working.find(({ link }) => !isLoopback(link)) ?? working[0] ?? candidates[0]
}

/** The flag that sets a public address of that family. */
export function publicAddressFlag(address: UnderlayAddress): string {
  return typeof address === 'number' ? '--public-ip' : '--public-ipv6'
}

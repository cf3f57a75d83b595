// Checks of what is built from subnet.env: bridge, CNI configs, options of a container engine.
import { formatPrefix, type Ipv4Prefix, overlaps, parsePrefix, samePrefix } from '../../../dataplane/index.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { type Facts, overlayName } from '../facts.ts'
import { type Check, error, type Finding, note, ok, unreadable, warning } from '../finding.ts'

export const POD_CHECKS: readonly Check[] = [
  { id: 'bridge-address', judge: bridgeAddress },
  { id: 'subnet-twice', judge: subnetTwice },
  { id: 'cni-order', judge: cniOrder },
  { id: 'engine-options', judge: engineOptions },
  { id: 'pods-masqueraded', judge: podsMasqueraded },
]

/** The subnet for pods of this host: that of the lease, else that of subnet.env. */
function ownSubnet({ view, subnetFile }: Facts): Ipv4Prefix | null {
  const text = subnetFile.readable ? /^FLANNEL_SUBNET=(\S+)/m.exec(subnetFile.value ?? '')?.[1] : undefined
  return parsePrefix(view.status?.lease?.subnet ?? text ?? '')
}

interface InterfaceAddress {
  readonly ifname: string
  /** Address of the bridge with the length of its prefix. */
  readonly text: string
  readonly prefix: Ipv4Prefix
}

function addressesOf(links: readonly LinkInfo[]): InterfaceAddress[] {
  return links.flatMap(({ ifname, addr_info }) =>
    (addr_info ?? []).flatMap(({ family, local, prefixlen }) => {
      const text = `${local}/${prefixlen}`
      const prefix = family === 'inet' ? parsePrefix(text) : null
      return prefix === null ? [] : [{ ifname, text, prefix }]
    }),
  )
}

/** Returns the addresses of bridges with such a name whose prefix is not the subnet. */
function wrongAddresses(links: readonly LinkInfo[], name: RegExp, subnet: Ipv4Prefix): InterfaceAddress[] {
  const bridges = links.filter(({ ifname, linkinfo }) => name.test(ifname) && linkinfo?.info_kind === 'bridge')
  return addressesOf(bridges).filter(({ prefix }) => !samePrefix(prefix, subnet))
}

function bridgeAddress(facts: Facts): Finding[] {
  const { links } = facts
  const subnet = ownSubnet(facts)
  if (subnet === null) return []
  if (!links.readable) return [unreadable(`bridges: ${links.why}`)]
  const wrong = wrongAddresses(links.value, /^cni/, subnet)
  if (wrong.length === 0) return [ok("the bridge of the pods is in this node's subnet, or not created yet")]
  return wrong.map(({ ifname, text }) => {
    const message = `${ifname} has ${text}, but the subnet of this node is ${formatPrefix(subnet)}: new pods cannot be created`
    return error(message, `drain the node, then: ip link delete ${ifname} (the CNI plugin creates it again)`)
  })
}

function subnetTwice(facts: Facts): Finding[] {
  const { links } = facts
  const subnet = ownSubnet(facts)
  if (subnet === null) return []
  if (!links.readable) return [unreadable(`interfaces: ${links.why}`)]
  const others = links.value.filter(({ ifname }) => ifname !== overlayName(facts))
  const covering = addressesOf(others).filter(({ prefix }) => prefix.length < 32 && overlaps(prefix, subnet))
  const names = [...new Set(covering.map(({ ifname }) => ifname))]
  if (names.length < 2) return [ok("this node's subnet is on one interface at most")]
  const what = covering.map(({ ifname, text }) => `${ifname} (${text})`).join(' and ')
  const spare = names.find((name) => name !== 'cni0')
  const remedy = `delete the one that pods do not use: ip link delete ${spare}`
  return [error(`two interfaces cover this node's subnet ${formatPrefix(subnet)}: ${what}`, remedy)]
}

function cniOrder({ cniConfigs }: Facts): Finding[] {
  if (cniConfigs === null) return []
  const [first] = cniConfigs
  if (first === undefined) return [note('the CNI directory contains no config: pods have no network yet')]
  const listed = cniConfigs.map(({ file, types }) => `${file} (${types.join(', ') || 'unreadable'})`).join(', then ')
  if (first.types.includes('flannel')) return [ok(`CNI configs: ${listed}`)]
  if (!cniConfigs.some(({ types }) => types.includes('flannel'))) {
    return [note(`no CNI config uses the flannel plugin: ${listed}`)]
  }
  const message = `the first CNI config is not flannel's: ${listed}; pods get addresses of another plugin`
  return [error(message, `remove ${first.file}, or give flannel's a name that sorts before it`)]
}

function engineOptions(facts: Facts): Finding[] {
  const { engineOptions: options } = facts
  const subnet = ownSubnet(facts)
  if (options === null || subnet === null) return []
  const text = /--bip=([\d.]+\/\d+)/.exec(options.text)?.[1]
  const bip = parsePrefix(text ?? '')
  if (bip === null) return [note(`${options.path} contains no --bip`)]
  const found: Finding[] = []
  if (!samePrefix(bip, subnet)) {
    const message = `${options.path} says --bip=${text}, but the subnet of this node is ${formatPrefix(subnet)}`
    found.push(error(message, 'flannelette docker-opts writes it again; then restart the container engine'))
  }
  found.push(...engineBridge(facts, subnet))
  return found.length === 0 ? [ok(`${options.path} agrees with the subnet`)] : found
}

/** The bridge of a container engine that was started before the options were written. */
function engineBridge({ links }: Facts, subnet: Ipv4Prefix): Finding[] {
  if (!links.readable) return []
  return wrongAddresses(links.value, /^docker0$/, subnet).map(({ text }) => {
    const message = `docker0 has ${text}, but the subnet of this node is ${formatPrefix(subnet)}`
    return warning(message, 'restart the container engine: it was started with older options')
  })
}

function podsMasqueraded(facts: Facts): Finding[] {
  const { natRules, view } = facts
  const node = view.status?.node ?? null
  const subnet = ownSubnet(facts)
  const network = parsePrefix(node?.network ?? '')
  if (node === null || network === null || subnet === null) return []
  if (!natRules.readable) return [unreadable(`iptables, table nat: ${natRules.why}`)]
  const device = node.device === '' ? node.underlayInterface : node.device
  const found = natRules.value.filter((line) => translatesPods(line, network, subnet, device))
  if (found.length === 0) return [ok('no rule of another program changes the source of packets between pods')]
  return found.map((line) => {
    const rule = line.replace(/^-A POSTROUTING /, '')
    const message = `a rule in POSTROUTING masquerades packets from pods of this host to other pods, which receive the host's address: ${rule}`
    const remedy = `start the container engine with --ip-masq=false if the rule belongs to it, else iptables -t nat -D POSTROUTING ${rule}`
    return warning(message, remedy)
  })
}

/**
 * Returns whether a rule of another program translates packets from `subnet` to other pods of `network` that leave by
 * `device`. A rule that matches a mark, protocol or port is not judged.
 */
function translatesPods(line: string, network: Ipv4Prefix, subnet: Ipv4Prefix, device: string): boolean {
  const text = line.replace(/ -m comment --comment ("[^"]*"|\S+)/, '')
  if (!/ -j (MASQUERADE|SNAT)\b/.test(text) || / -[mp] /.test(text) || line.includes('"flanneld ')) return false
  const matches = (flag: string, holds: (word: string) => boolean) => {
    const [, not, word] = new RegExp(`( !)? ${flag} (\\S+)`).exec(text) ?? []
    return word === undefined || holds(word) === (not === undefined)
  }
  const within = (word: string, whole: Ipv4Prefix) => {
    const prefix = parsePrefix(word)
    return prefix !== null && overlaps(prefix, whole)
  }
  return (
    matches('-s', (word) => within(word, subnet)) &&
    matches('-d', (word) => within(word, network) && word !== formatPrefix(subnet)) &&
    matches('-o', (word) => word === device)
  )
}

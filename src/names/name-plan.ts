// Decides which names a host serves, forwards and refuses. The service and `doctor` both ask this function, and
// docs/names.md has its rules.

import { containsAddress, parseIpAddress, parseIpPrefix } from '../../dataplane/index.ts'
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../base/remedy.ts'
import { namedFew, sanitize } from '../base/text.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import type { Container } from './containers.ts'
import { type NamedNode, OWNERS_DIRECTORY } from './name-files.ts'
import { SHARED_DOMAIN } from './stable-range.ts'

/** The owner of a short name that two projects had from the start. No encoded project contains a blank. */
const SEVERAL_PROJECTS = 'several projects'
/** Compose gives a container this name for a moment while it recreates it. The stored owners may include such names. */
const TEMPORARY_NAME = /^[0-9a-f]{12}_/

export interface NameInputs {
  readonly containers: readonly Container[]
  readonly nodes: readonly NamedNode[]
  /** By short name, the percent-encoded project. */
  readonly owners: ReadonlyMap<string, string>
  /** Those of this node. */
  readonly subnets: readonly string[]
}

export interface ServedName {
  readonly name: string
  readonly address: string
  /** The name ends with this process. */
  readonly pid: number
}

export interface Refusal {
  readonly message: string
  readonly remedy: Remedy
}

export interface NamePlan {
  /** The names below this host's domain. */
  readonly served: ServedName[]
  /** The names below any.internal. */
  readonly shared: {
    /** The labels that this host claims, each with the time when its oldest container was created. Stopped ones count. */
    readonly labels: Map<string, number>
    readonly served: ServedName[]
  }
  /** The name server for the domain of each host; `null` for this host. */
  readonly domains: Map<string, string | null>
  readonly refused: Refusal[]
  /** The owners that must be stored. */
  readonly owners: Map<string, string>
}

export interface NameServerPlace {
  readonly address: string
  /** One for each family; the first has the address. */
  readonly subnets: readonly string[]
  /** The pod networks, in the same order. */
  readonly networks: readonly string[]
}

/** Returns `null` for a node without a subnet. */
export function nameServerOf({ lease, node }: DaemonStatus): NameServerPlace | null {
  if (lease === null) return null
  const { subnet, ipv6Subnet } = lease
  const subnets = [...new Set([subnet, ipv6Subnet ?? subnet])]
  const networks = node === null ? subnets : [...new Set([node.network, node.ipv6Network ?? node.network])]
  return { address: subnet.split('/')[0]!, subnets, networks }
}

/** Returns the first address of each subnet. */
export function serverAddresses({ address, subnets }: NameServerPlace): [string, ...string[]] {
  return [address, ...subnets.slice(1).map((subnet) => subnet.split('/')[0]!)]
}

/** Other hosts and containers choose their names, and only one plain DNS label counts. */
export function dnsLabel(text: string): string | null {
  return /^[a-z0-9][\w-]{0,62}$/i.test(text) ? text.toLowerCase() : null
}

export function planNames({ containers, nodes, owners, subnets }: NameInputs): NamePlan {
  const plan: NamePlan = {
    served: [],
    shared: { labels: new Map(), served: [] },
    domains: new Map(),
    refused: [],
    owners: new Map(owners),
  }
  planDomains(nodes, plan)
  const members = containers.filter(({ sharesNetworkOf }) => sharesNetworkOf === null)
  const isOwnAddress = addressTest(subnets)
  for (const container of containers) {
    const refusal = container.pid === 0 ? null : refusalOfContainer(container, members, isOwnAddress)
    if (refusal !== null) plan.refused.push(refusal)
  }

  const byName = groupBy(members, ({ name }) => dnsLabel(name))
  const byShortName = groupBy(members, ({ service }) => dnsLabel(service ?? ''))
  const byLongName = groupBy(members, longNameOf)
  const servedAs = (name: string, holders: readonly Container[]): ServedName[] =>
    healthiestOf(holders).flatMap(({ addresses, pid }) =>
      addresses.filter(isOwnAddress).map((address) => ({ name, address, pid })),
    )
  for (const [label, holders] of [...byName, ...byLongName]) {
    plan.shared.labels.set(label, Math.min(...holders.map(({ createdAtMs }) => createdAtMs)))
    // Names that differ only in case belong to different containers.
    const spellings = new Set(
      holders.map((each) => (byName.has(label) ? each.name : `${each.service}.${each.project}`)),
    )
    if (spellings.size === 1) plan.shared.served.push(...servedAs(`${label}.${SHARED_DOMAIN}`, holders))
  }

  const host = nodes.find(({ isThisHost }) => isThisHost)?.name
  if (!host || `${host}.internal` === SHARED_DOMAIN) return plan
  updateOwners(plan.owners, byName, byShortName)
  for (const label of new Set([...byName.keys(), ...byShortName.keys(), ...byLongName.keys()])) {
    const name = `${label}.${host}.internal`
    const named = byName.get(label) ?? []
    const replicas = byShortName.get(label) ?? byLongName.get(label) ?? []
    const { holders, refusal } = chooseHolders({ label, host, named, replicas, owner: plan.owners.get(label) })
    if (refusal !== undefined && [...named, ...replicas].some(({ pid }) => pid !== 0)) plan.refused.push(refusal)
    plan.served.push(...servedAs(name, holders))
  }
  return plan
}

/** Any node can publish any name, so a name of several nodes leads only to the one that was invited with it. */
function planDomains(nodes: readonly NamedNode[], { domains, refused }: NamePlan): void {
  const usable = nodes.filter(({ address }) => parseIpAddress(address) !== null)
  for (const [name, rivals] of groupBy(usable, (node) => dnsLabel(node.name ?? ''))) {
    const domain = `${name}.internal`
    if (domain === SHARED_DOMAIN) continue
    const entitled = rivals.length === 1 ? rivals : rivals.filter(({ hasInvitation }) => hasInvitation)
    if (rivals.some(({ isThisHost }) => isThisHost)) domains.set(domain, null)
    else if (entitled.length === 1) domains.set(domain, entitled[0]!.address)
    if (rivals.length === 1) continue
    const nodesText = namedFew(rivals.map(({ address }) => address))
    const outcome = entitled.length === 1 ? `only to the invited one, ${entitled[0]!.address}` : 'to none of them'
    refused.push({
      message: `the nodes ${nodesText} have the same name, so on other hosts ${domain} resolves ${outcome}`,
      remedy: steps(
        'Rename one of the hosts, and restart flannelette on it.',
        step(
          'Or, if one of them is gone for good, remove it.',
          sh`flannelette remove-node ${placeholder('ADDRESS')}`,
          FIRST_HOST,
        ),
      ),
    })
  }
}

/** Returns why a running container lacks a name, whatever the other containers are called. */
function refusalOfContainer(
  { name, service, project, addresses, sharesNetworkOf }: Container,
  members: readonly Container[],
  isOwnAddress: (address: string) => boolean,
): Refusal | null {
  const subject = `the container ${sanitize(name)}`
  if (sharesNetworkOf !== null) {
    const lender = members.find((member) => member.id === sharesNetworkOf || member.name === sharesNetworkOf)
    if (lender === undefined) return null
    const message = `${subject} has no name, because it shares the network of another container`
    return { message, remedy: `Use a name of ${sanitize(lender.name)}.` }
  }
  if (addresses.length > 0 && !addresses.some(isOwnAddress)) {
    const message = `${subject} has no name, because its address ${sanitize(addresses[0]!)} is not in a subnet of this node`
    return {
      message,
      remedy: step('Recreate the container network. Ask doctor for the commands.', sh`flannelette doctor`),
    }
  }
  const unusable = (service === null ? [name] : [name, service, project!]).find((part) => dnsLabel(part) === null)
  if (unusable === undefined) return null
  const message = `${subject} is missing a name, because "${sanitize(unusable)}" is not a DNS label`
  return {
    message,
    remedy: 'Rename it. Use up to 63 letters, digits, hyphens or underscores, and begin with a letter or digit.',
  }
}

type Groups = ReadonlyMap<string, readonly Container[]>

/** Gives each short name its first owner, and drops stored owners of the names of containers, which would deny those names. */
function updateOwners(owners: Map<string, string>, byName: Groups, byShortName: Groups): void {
  for (const [label, owner] of owners) {
    const isOfContainer = TEMPORARY_NAME.test(label) || projectsOf(byName.get(label) ?? []).includes(owner)
    if (isOfContainer && !byShortName.has(label)) owners.delete(label)
  }
  for (const [label, replicas] of byShortName) {
    const projects = projectsOf(replicas)
    if (!owners.has(label)) owners.set(label, projects.length === 1 ? projects[0]! : SEVERAL_PROJECTS)
  }
}

interface Claims {
  /** The name without its domain. */
  readonly label: string
  readonly host: string
  /** The containers with this name; names that differ in case give several. */
  readonly named: readonly Container[]
  /** The containers of the services with this short or long name. */
  readonly replicas: readonly Container[]
  readonly owner: string | undefined
}

function chooseHolders({ label, host, named, replicas, owner }: Claims): {
  holders: readonly Container[]
  refusal?: Refusal
} {
  const name = `${label}.${host}.internal`
  const longName = `SERVICE.PROJECT.${SHARED_DOMAIN}`
  const listed = (containers: readonly Container[]) =>
    namedFew([...new Set(containers.map((each) => sanitize(each.name)))])
  const isOwnerPresent = owner !== undefined && projectsOf(replicas).includes(owner)
  const takesFromOwner = isOwnerPresent && projectsOf(named).some((project) => project !== owner)
  const services = new Set(replicas.map(({ project, service }) => JSON.stringify([project, service])))
  if (named.length > 1 || takesFromOwner || (named.length === 0 && services.size > 1)) {
    const message = `${name} is not served, because it matches the containers ${listed([...named, ...replicas])}`
    return { holders: [], refusal: { message, remedy: `Use ${longName}, or give the containers different names.` } }
  }
  if (named.length === 1) {
    const displaced = replicas.filter((replica) => replica !== named[0])
    if (displaced.length === 0) return { holders: named }
    const message = `${name} is the name of a container, so it does not resolve to the service of ${listed(displaced)}`
    return { holders: named, refusal: { message, remedy: `To reach the service, use ${longName}.` } }
  }
  if (owner === undefined || isOwnerPresent) return { holders: replicas }
  const message = `${name} is not served, because it used to belong to the project ${sanitize(owner)}`
  const release = sh`rm ${`${OWNERS_DIRECTORY}/${label}`}`
  return {
    holders: [],
    refusal: { message, remedy: step('If no client still expects the previous owner, release the name.', release) },
  }
}

/** Returns the healthy replicas, or else all that run: the members of a cluster may need each other to become healthy. */
function healthiestOf(holders: readonly Container[]): Container[] {
  const running = holders.filter(({ pid }) => pid !== 0)
  return running.some(({ isHealthy }) => isHealthy) ? running.filter(({ isHealthy }) => isHealthy) : running
}

type Named = Pick<Container, 'name' | 'service' | 'project'>

/** Returns the labels below any.internal that a container has. */
export function sharedLabelsOf(container: Named): string[] {
  return [dnsLabel(container.name), longNameOf(container)].filter((label) => label !== null)
}

function longNameOf({ service, project }: Named): string | null {
  const labels = [dnsLabel(service ?? ''), dnsLabel(project ?? '')]
  return labels.includes(null) ? null : labels.join('.')
}

/** Returns the projects of the replicas among the containers, in the form of an owner. */
function projectsOf(containers: readonly Container[]): string[] {
  const replicas = containers.filter(({ service }) => service !== null)
  return [...new Set(replicas.map(({ project }) => encodeURIComponent(project!)))]
}

export function addressTest(subnets: readonly string[]): (text: string) => boolean {
  const prefixes = subnets.flatMap((subnet) => parseIpPrefix(subnet) ?? [])
  return (text) => {
    const address = parseIpAddress(text)
    return address !== null && prefixes.some((prefix) => containsAddress(prefix, address))
  }
}

/** Leaves out the items without a key. */
export function groupBy<Item>(items: readonly Item[], keyOf: (item: Item) => string | null): Map<string, Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    // A spread would reserve room for many more items in each group.
    if (key !== null) groups.set(key, groups.get(key)?.concat([item]) ?? [item])
  }
  return groups
}

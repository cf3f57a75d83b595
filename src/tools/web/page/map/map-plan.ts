// Chooses what the map draws of a cluster: the hosts of a packet in full, some others folded, and the underlay.
import { familyOf } from '../../../../base/ip-family.ts'
import { ipOf } from '../../../why/hops/headers.ts'
import type { PathHop } from '../../../why/hops/hop.ts'
import type { BrokenPart } from '../../node-verdict.ts'
import { isInSubnet } from '../../path/lookup.ts'
import type { Network, NetworkHost } from '../../path/network.ts'
import type { Texts } from '../../texts/languages.ts'
import { type Box, boxesIn, boxId, boxIdAt, type HostBoxes } from '../picture/box.ts'
import { chooseItems, type PictureFocus, planHost } from '../picture/host-plan.ts'
import { type Hues, huesTowards, routesTowards, shownRows } from '../picture/table-rows.ts'

/** Hosts that a packet passes are drawn in full even beyond this number. */
const MAX_FULL_HOSTS = 2
/** With the full ones, these are all hosts of the largest playground. */
const MAX_FOLDED_HOSTS = 6

export interface MapPlan {
  readonly hosts: readonly HostBoxes[]
  readonly underlay: readonly Box[]
  /** Hosts that the packet does not pass, with only their pods and devices. */
  readonly folded: readonly HostBoxes[]
  /** The number of hosts that are not drawn. */
  readonly omitted: number
  boxAt(hop: PathHop): string
  /** Returns the colours for a packet with these stops; without stops, for one from the first host to the second. */
  huesFor(stops: readonly PathHop[]): Hues
}

/** `stops` are those of a request and its reply. The hosts keep the order of the cluster. */
export function planMap(
  network: Network,
  stops: readonly PathHop[],
  texts: Texts,
  hidesVni: boolean,
  broken: readonly BrokenPart[] = [],
): MapPlan {
  const ends = [...new Set(podHeaders(stops).flatMap(({ source, destination }) => [source, destination]))]
  const passed = network.hosts.filter(({ name }) => stops.some(({ host }) => host === name))
  // The packet may be dropped, or out of sight, before it reaches the host that it is meant for.
  const meant = network.hosts.filter((host) => ends.some((address) => isBehind(host, address)))
  const full = chooseItems(network.hosts, MAX_FULL_HOSTS, passed, meant)
  const bases = full.flatMap(({ subnets }) => subnets.map((subnet) => subnet.split('/')[0]!))
  const addresses = [...ends, ...bases].filter((address, _, [first]) => familyOf(address) === familyOf(first!))
  const brokenPorts = broken.flatMap(({ device }) => device ?? [])
  const focus: PictureFocus = { stops, addresses, hosts: full, hidesVni, brokenPorts }

  const filtering = stops.filter(isAtFirewall).map(({ host }) => host)
  if (broken.some(({ part }) => part === 'firewall')) filtering.push(network.hosts[0]!.name)
  const hosts = full
    .map((host) => planHost(host, focus, texts))
    .map((plan) => (filtering.includes(plan.name) ? withFirewall(plan, texts) : plan))
  const others = network.hosts.filter((host) => !full.includes(host))
  const folded = others.slice(0, MAX_FOLDED_HOSTS).map((host) => fold(planHost(host, focus, texts)))
  const underlay = underlayBoxes(network, focus, texts)
  const ids = new Set([...hosts.flatMap(boxesIn), ...underlay].map(({ id }) => id))
  return {
    hosts,
    underlay,
    folded,
    omitted: others.length - folded.length,
    boxAt(hop) {
      const id = isAtFirewall(hop) ? boxId(hop.host, 'firewall') : boxIdAt(hop)
      // A single node does not know the name of its link.
      return ids.has(id) ? id : underlay[0]!.id
    },
    huesFor(leg) {
      const sender = full.find(({ name }) => name === leg[0]?.host) ?? full[0]
      // NAT may have changed the destination that the pod wrote.
      const destination = podHeaders(leg).at(-1)?.destination ?? addresses.at(-1)
      return sender === undefined || destination === undefined ? new Map() : huesTowards(sender, destination)
    },
  }
}

/** A path has no place for a firewall: it ends behind the route, which is not at fault. */
export function isAtFirewall({ place, decision }: PathHop): boolean {
  return place === 'route' && decision.kind === 'drop' && decision.reason === 'firewall'
}

/** The firewall is drawn only if it drops packets. */
function withFirewall(plan: HostBoxes, { verdict }: Texts): HostBoxes {
  const routeIndex = plan.parts.findIndex(({ id }) => id === boxId(plan.name, 'route'))
  const firewall: Box = { id: boxId(plan.name, 'firewall'), kind: 'table', title: verdict.firewall }
  return { ...plan, parts: plan.parts.toSpliced(routeIndex + 1, 0, firewall) }
}

/** Returns the IP header of the pod's packet at each hop where it is not encrypted. */
function podHeaders(stops: readonly PathHop[]): { source: string; destination: string }[] {
  return stops.flatMap(({ headers }) => ipOf(headers.filter(({ part }) => part === 'packet')) ?? [])
}

function isBehind({ addresses, subnets }: NetworkHost, address: string): boolean {
  return addresses.includes(address) || subnets.some((subnet) => isInSubnet(subnet, address))
}

function fold(plan: HostBoxes): HostBoxes {
  const parts = [...plan.pods.flat(), ...plan.parts]
    .filter(({ kind, target }) => target !== undefined && kind !== 'program')
    .map(({ id, kind, title, target, values = [] }) => ({
      id,
      kind,
      title,
      target,
      values: kind === 'nic' ? values : [],
    }))
  return { name: plan.name, pods: [], parts }
}

/** Returns the link of the first host; with a router on the path, also that and the other links. */
function underlayBoxes({ router }: Network, { hosts, stops, addresses }: PictureFocus, { picture }: Texts): Box[] {
  const target = { kind: 'link', from: hosts[0]?.name ?? '*', to: hosts[1]?.name ?? '*' } as const
  const wire = (link: string, title: string): Box => ({ id: boxId(link, 'underlay'), kind: 'wire', title, target })
  // A router may pass the packet to a link on which no drawn host is.
  const crossed = router === null ? [] : stops.filter(({ place }) => place === 'underlay').map(({ host }) => host)
  const [first = '', ...further] = new Set([...hosts.map(({ link }) => link), ...crossed])
  const atRouter = stops.filter(({ place }) => place === 'router')
  if (atRouter.length === 0 && (router === null || further.length === 0)) return [wire(first, picture.underlay)]
  const wanted = routesTowards(router?.routes ?? [], [...addresses, ...hosts.flatMap((host) => host.addresses)])
  const matched = atRouter.flatMap(({ match }) => match?.row ?? [])
  const title = router?.isCloud ? picture.cloud : picture.router
  return [
    wire(first, first || picture.underlay),
    { id: 'router', kind: 'router', title, rows: shownRows(wanted, matched) },
    ...further.map((link) => wire(link, link)),
  ]
}

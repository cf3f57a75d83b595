// The picture of the map: the hosts of a plan, their leases, and a packet at one of its hops.

import { useContext, useMemo } from 'preact/hooks'
import type { HopHeader } from '../../../why/hops/hop.ts'
import type { ClusterSnapshot } from '../../cluster.ts'
import type { BrokenPart, NodePart } from '../../node-verdict.ts'
import type { Network, NetworkHost } from '../../path/network.ts'
import { bytesOfPart, type PacketLeg } from '../../path/trip.ts'
import { Explained } from '../glossary/glossary.tsx'
import { useHidesVni } from '../hooks.ts'
import { useTexts } from '../language.tsx'
import { type Box, boxesIn, boxId } from '../picture/box.ts'
import { Envelopes } from '../picture/envelopes.tsx'
import { type EnvelopeFace, type EnvelopeField, envelopeFields, envelopeTitle } from '../picture/header-fields.ts'
import { HostPicture } from '../picture/host-picture.tsx'
import { NetworkPicture, PacketLane } from '../picture/network-picture.tsx'
import { BoxMarks, PartBoxes, type PictureMarks } from '../picture/part-box.tsx'
import { boxRowOf } from '../picture/table-rows.ts'
import { ValueHues } from '../picture/value.tsx'
import { LatestVerdict } from '../verdict.tsx'
import { compareHeaders, hasNewMacs, type ShownHeader, ttlChange } from './header-changes.ts'
import { type MapPlan, planMap } from './map-plan.ts'

export function useMapPlan(network: Network, ways: readonly PacketLeg[]): MapPlan {
  const texts = useTexts()
  const hidesVni = useHidesVni()
  const verdict = useContext(LatestVerdict)
  return useMemo(() => {
    const stops = ways.flatMap((way) => way.stops)
    return planMap(network, stops, texts, hidesVni, verdict?.broken)
  }, [network, ways, texts, hidesVni, verdict])
}

interface MapPictureProps {
  readonly network: Network
  readonly plan: MapPlan
  /** `null` draws the hosts without a packet. */
  readonly way: PacketLeg | null
  readonly index: number
  /** Called with the next hop in a box that is pressed. */
  readonly onChoose?: ((index: number) => void) | undefined
}

export function MapPicture(props: MapPictureProps) {
  const { network, plan, way, index } = props
  const { picture } = useTexts()
  const verdict = useContext(LatestVerdict)
  const broken = verdict === null ? undefined : brokenBoxes(plan, network.hosts[0]!, verdict.broken)
  const hosts = plan.hosts.map((host) => <HostPicture key={host.name} plan={host} />)
  return (
    <div class="map-picture">
      <ValueHues.Provider value={plan.huesFor(way?.stops ?? [])}>
        <BoxMarks.Provider value={{ ...marksOf(props), broken }}>
          <NetworkPicture hosts={hosts} underlay={plan.underlay}>
            {plan.folded.length > 0 && (
              <div class="picture-foot map-folded line row">
                {plan.folded.map((host) => (
                  <HostPicture key={host.name} plan={host} shape="folded" />
                ))}
                {plan.omitted > 0 && <span class="dim">{picture.notDrawn(plan.omitted)}</span>}
              </div>
            )}
            {way && <Packet network={network} way={way} index={index} />}
          </NetworkPicture>
        </BoxMarks.Provider>
      </ValueHues.Provider>
    </div>
  )
}

function marksOf({ plan, way, index, onChoose }: MapPictureProps): PictureMarks {
  if (way === null) return {}
  const ids = way.stops.map(plan.boxAt)
  const { match } = way.stops[index]!
  return {
    here: ids[index],
    matched: match === null ? undefined : boxRowOf(match.row),
    last: { id: ids.at(-1)!, end: way.end },
    moveTo(id) {
      if (onChoose === undefined || !ids.includes(id)) return undefined
      const later = ids.indexOf(id, index + 1)
      return () => onChoose(later >= 0 ? later : ids.indexOf(id))
    },
  }
}

function Packet({ network, way: { leg, stops, flags }, index }: { network: Network; way: PacketLeg; index: number }) {
  const texts = useTexts()
  const { map, terms } = texts
  const owners = useMemo(() => macOwners(network), [network])
  const { headers } = stops[index]!
  const annotate = (field: EnvelopeField, shown: ShownHeader): EnvelopeField => {
    const ttl = field.name === 'ttl' ? ttlChange(shown) : null
    if (ttl !== null) return { ...field, value: ttl.join('→'), isChanged: true }
    // The MACs of a link are the only addresses that the hosts of the picture do not show.
    const owner = shown.header.part === 'link' ? owners.get(`${field.value}`) : undefined
    return { ...field, owner, isChanged: hasNewMacs(shown) }
  }
  const sizeOf = ({ part, bytes }: HopHeader) => (part === 'link' ? map.notCounted(`${bytes} B`) : `${bytes} B`)
  const faces = compareHeaders(headers, stops[index - 1]?.headers).present.map(
    (shown): EnvelopeFace => ({
      header: shown.header,
      title: envelopeTitle(shown.header, texts),
      note: sizeOf(shown.header),
      fields: envelopeFields(shown.header, flags).map((field) => annotate(field, shown)),
    }),
  )
  // Like the terminal and the MTU, the size leaves out the Ethernet header of a link.
  const packetBytes = bytesOfPart(headers, 'packet')
  const addedBytes = bytesOfPart(headers, 'tunnel')
  const size = addedBytes === 0 ? texts.engine.trace.bytes(packetBytes) : map.wrappedSize(packetBytes, addedBytes)
  return (
    <PacketLane caption={terms.labelled(map.legs[leg], size)}>
      <Envelopes faces={faces} />
    </PacketLane>
  )
}

/** Returns who has each MAC: `pod1.1`, `host1 cni0`. */
function macOwners({ hosts, router }: Network): Map<string, string> {
  const owners = new Map<string, string>()
  for (const host of hosts) {
    // A bridge may have the MAC of one of its ports.
    for (const { name, role, mac } of host.devices) if (mac && role !== 'veth') owners.set(mac, `${host.name} ${name}`)
  }
  for (const { name, devices } of [...hosts.flatMap(({ pods }) => pods), ...(router ? [router] : [])]) {
    for (const { mac } of devices) if (mac) owners.set(mac, name)
  }
  return owners
}

/** The rules for tunnel packets act at the network interface. */
const PLACES: Partial<Record<NodePart, string>> = { tunnelFirewall: 'nic' }

/** Returns the broken parts by the id of their box. A part without a box, such as a deleted device, has the name of the host. */
function brokenBoxes(plan: MapPlan, own: NetworkHost, broken: readonly BrokenPart[]): Map<string, NodePart[]> {
  const drawn = new Set(plan.hosts.flatMap(boxesIn).map(({ id }) => id))
  const idOf = ({ part, device }: BrokenPart): string => {
    if (part === 'underlay') return plan.underlay[0]!.id
    const pod = part === 'veth' ? own.pods.find(({ port }) => port === device) : undefined
    const id = boxId(pod?.name ?? own.name, PLACES[part] ?? part)
    return drawn.has(id) ? id : own.name
  }
  const boxes = new Map<string, NodePart[]>()
  for (const fault of broken) {
    const id = idOf(fault)
    boxes.set(id, [...new Set([...(boxes.get(id) ?? []), fault.part])])
  }
  return boxes
}

/** The leases from which the daemons of the drawn hosts have made their rows. */
export function LeaseList({ plan, cluster }: { plan: MapPlan; cluster: ClusterSnapshot }) {
  const { picture } = useTexts()
  const drawn = new Set([...plan.hosts, ...plan.folded].map(({ name }) => name))
  // The snapshot of a large cluster leaves out some hosts, which must not appear to have no lease.
  const hosts = cluster.hosts.map(({ name }) => name).filter((name) => drawn.has(name))
  const boxOf = (host: string): Box => {
    const own = cluster.leases.filter((lease) => lease.host === host)
    const values = own.flatMap(({ subnet, mac, publicIp }) => [subnet, mac, publicIp]).filter((value) => value !== '')
    return {
      id: boxId(host, 'lease'),
      kind: 'lease',
      title: host,
      values: [...new Set(values)],
      note: own.length === 0 ? picture.noLease : '',
      target: { kind: 'lease', host },
    }
  }
  return (
    <section class="picture-store" aria-label={picture.leases}>
      <b>
        <Explained text={picture.leases} />
      </b>
      <PartBoxes boxes={hosts.map(boxOf)} />
    </section>
  )
}

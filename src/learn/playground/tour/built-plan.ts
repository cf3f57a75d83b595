// Reduces the picture of a host to what the reader of the tour has built, and to the words that the tour has explained.

import { type Box, type BoxRow, boxId, type HostBoxes } from '../../../tools/web/page/picture/box.ts'
import { type EnvelopeFace, envelopeFields, envelopeTitle } from '../../../tools/web/page/picture/header-fields.ts'
import { planHost } from '../../../tools/web/page/picture/host-plan.ts'
import { DEFAULT_TARGET, type Hues, huesTowards } from '../../../tools/web/page/picture/table-rows.ts'
import { addressesOf, deviceWithRole } from '../../../tools/web/path/lookup.ts'
import type { NetworkHost } from '../../../tools/web/path/network.ts'
import type { IpFlags } from '../../../tools/web/path/trip.ts'
import type { Texts } from '../../../tools/web/texts/languages.ts'
import type { HopHeader } from '../../../tools/why/hops/hop.ts'
import { type Build, isToPod, type PingAttempt, peerRoute, type TourTable } from './build.ts'
import type { TourHop } from './tour-hops.ts'

export interface TourScene {
  readonly attempt: PingAttempt
  readonly touch: TourHop['touch']
  /** The tables and fields that a later hop explains. */
  readonly unexplained: readonly string[]
  readonly texts: Texts
  onChange(change: Partial<Build>): void
}

function podAddress({ pods }: NetworkHost): string {
  return addressesOf(pods[0]!.devices[0]!)[0]!
}

/** No value has a colour until there is a tunnel. */
export function huesIn({ build, hosts: [first, second] }: PingAttempt): Hues {
  return build.tunnel === 'none' ? new Map() : huesTowards(first!, podAddress(second!))
}

export function builtHost(host: NetworkHost, scene: TourScene): HostBoxes {
  const { build, hosts } = scene.attempt
  const focus = { stops: [], addresses: hosts.map(podAddress), hosts, hidesVni: false }
  const { name, pods, parts } = planHost(host, focus, scene.texts)
  const podAndVeth = pods[0]!
  if (!build.hasBridges) return { name, pods: [podAndVeth.slice(0, 1)], parts: parts.slice(-1) }
  return { name, pods: [podAndVeth], parts: parts.flatMap((box) => builtPart(box, host, scene)) }
}

function builtPart(box: Box, host: NetworkHost, scene: TourScene): Box[] {
  const { picture } = scene.texts.tour
  if (box.kind === 'tunnel') return [builtVtep(box, host, scene)]
  if (box.kind === 'program') return [{ ...box, title: 'flannelette', note: picture.program, values: [], details: '' }]
  if (box.id === boxId(host.name, 'tunnel')) return [{ ...box, note: 'TUN' }]
  if (box.id !== boxId(host.name, 'route')) return [box]

  const rows = box.rows!.flatMap((row) => {
    if (row.from === DEFAULT_TARGET) return [{ from: picture.anyOther, to: scene.texts.picture.router }]
    return row.from === peerRoute(host)?.subnet ? builtRows(row, 'route', host, scene) : [row]
  })
  const routes: Box = { ...box, note: '', rows: scene.touch === 'length' ? [] : rows }
  if (!scene.attempt.build.masquerades) return [routes]
  const rule = { from: picture.podSource, to: host.addresses[0]! }
  return [routes, { id: boxId(host.name, 'masquerade'), kind: 'table', title: picture.masquerade, rows: [rule] }]
}

function builtVtep(box: Box, host: NetworkHost, scene: TourScene): Box {
  const { attempt, touch, unexplained, texts, onChange } = scene
  const { macChanges } = attempt.build
  const { picture } = texts.tour
  if (touch === 'length' || !isToPod(attempt.build)) return { id: box.id, kind: box.kind, title: box.title }
  const shown = (['arp', 'fdb'] as const).filter((name) => !unexplained.includes(name))
  const tables = shown.map((name) => {
    const table = box.tables!.find(({ id }) => id === boxId(host.name, name))!
    const rows = builtRows(table.rows![0]!, name, host, scene)
    return { ...table, rows, note: rows.length === 0 ? picture.empty : '' }
  })
  const { vni, port } = deviceWithRole(host, 'tunnel')!.tunnel!
  const details = unexplained.includes('vni') ? '' : texts.picture.settings([`VNI ${vni}`, texts.picture.port(port)])
  const button = { label: picture.newMac, run: () => onChange({ macChanges: macChanges + 1 }) }
  return { ...box, tables, details, ...(touch === 'store' && host === attempt.hosts[1] && { button }) }
}

/** Returns the row for the other host, or none if the reader has not written it yet. */
function builtRows(row: BoxRow, table: TourTable, host: NetworkHost, scene: TourScene): BoxRow[] {
  const { filled, deleted } = scene.attempt.build
  const { picture } = scene.texts.tour
  if (!filled.includes(table)) return []
  if (scene.touch !== 'rows') return [row]
  const id = boxId(host.name, table)
  const isDeleted = deleted.includes(id)
  const run = () => scene.onChange({ deleted: isDeleted ? deleted.filter((other) => other !== id) : [...deleted, id] })
  return [{ ...row, toggle: { label: isDeleted ? picture.restoreRow : picture.deleteRow, isDeleted, run } }]
}

export function builtUnderlay({ attempt: { trip, build, hosts }, texts }: TourScene): Box {
  const { router } = trip.network
  if (router === null) return { id: boxId(hosts[0]!.link, 'underlay'), kind: 'wire', title: texts.tour.picture.wire }
  return {
    id: 'router',
    kind: 'router',
    title: texts.picture.router,
    values: isToPod(build) ? [] : [build.to],
    note: texts.tour.picture.knows,
    rows: router.routes.map(({ subnet }) => ({ from: subnet })),
  }
}

/** Leaves out the payload, the TTL, the source port, the MACs of a link, and the fields that are `unexplained`. */
export function plainFaces(
  headers: readonly HopHeader[],
  texts: Texts,
  flags?: IpFlags,
  unexplained: readonly string[] = [],
): EnvelopeFace[] {
  const { packet } = texts.tour
  const omitted = ['ttl', 'sourcePort', ...unexplained]
  const titles: Partial<Record<HopHeader['layer'], string>> = { icmp: 'ping', ethernet: packet.innerEthernet }
  return headers
    .filter(({ layer }) => layer !== 'data')
    .map((header) => {
      if (header.part === 'link') return { header, title: packet.linkEthernet, fields: [] }
      const fields = envelopeFields(header, flags).filter(({ name }) => !omitted.includes(name))
      return { header, title: titles[header.layer] ?? envelopeTitle(header, texts), fields }
    })
}

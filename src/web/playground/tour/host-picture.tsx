// One host in the picture of the tour, from its pod down to its network card. It has only the parts that were built.
import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { useTexts } from '../../page/language.tsx'
import { BRIDGE, DEFAULT_ROUTE } from '../../simulation/simulated-network.ts'
import { addressesOf, deviceWithRole } from '../../way/lookup.ts'
import type { NetworkHost } from '../../way/network.ts'
import { type Build, boxName, isToPod, peerRoute, type TourTable } from './build.ts'
import { Mapping, Value } from './value.tsx'

/** The names of the boxes that stand out. */
interface Marks {
  /** The packet is in this one. */
  readonly here?: string | undefined
  readonly lost?: string | undefined
  readonly arrived?: string | undefined
  /** This one has written the field that the reader has chosen. */
  readonly origin?: string | undefined
}

export const BoxMarks = createContext<Marks>({})

export function PartBox({ name, kind, children }: { name: string; kind: string; children: ComponentChildren }) {
  const { here, lost, arrived, origin } = useContext(BoxMarks)
  const end = name === lost ? 'lost' : name === arrived ? 'arrived' : undefined
  return (
    <div class="tour-box" data-kind={kind} data-here={name === here} data-end={end} data-origin={name === origin}>
      {children}
    </div>
  )
}

interface HostProps {
  readonly host: NetworkHost
  readonly build: Build
  /** False leaves out the tables, at a stop that is about something else. */
  readonly showsTables: boolean
  /** Makes each row a button that deletes and restores it. */
  readonly onToggleRow?: ((box: string) => void) | undefined
  /** Adds a button to the tunnel device. */
  readonly onNewMac?: (() => void) | undefined
}

export function HostPicture(props: HostProps) {
  const { host, build, showsTables } = props
  const { picture } = useTexts().tour
  const box = (place: string) => boxName(host.name, place)
  const pod = host.pods[0]!
  const nic = deviceWithRole(host, 'nic')!
  return (
    <section class="tour-host" aria-label={host.name}>
      <p class="tour-host-name">
        <b>{host.name}</b>
        {build.store !== 'absent' && <span class="tour-daemon">flanneld</span>}
      </p>
      <div class="tour-parts" data-connected={build.hasBridges}>
        <PartBox name={box('pod')} kind="pod">
          <b>{pod.name}</b> <Value text={addressesOf(pod.devices[0]!)[0]!} />
        </PartBox>
        {build.hasBridges && (
          <>
            <PartBox name={box('veth')} kind="veth">
              veth
            </PartBox>
            <PartBox name={box('bridge')} kind="device">
              <b>{BRIDGE}</b> <span class="dim">{picture.bridge}</span>
            </PartBox>
            <PartBox name={box('route')} kind="table">
              <b>{picture.tables.route}</b>
              {showsTables && <KernelRoutes {...props} />}
            </PartBox>
          </>
        )}
        {build.masquerades && (
          <PartBox name={box('masquerade')} kind="table">
            <b>{picture.masquerade}</b>
            <Mapping from={picture.podSource} to={host.addresses[0]!} />
          </PartBox>
        )}
        {build.tunnel !== 'none' && <Tunnel {...props} showsTables={showsTables && isToPod(build)} />}
        <PartBox name={box('nic')} kind="nic">
          <b>{nic.name}</b> <Value text={host.addresses[0]!} />
        </PartBox>
      </div>
    </section>
  )
}

function KernelRoutes(props: HostProps) {
  const { host, build } = props
  const { picture } = useTexts().tour
  const toPeer = peerRoute(host)
  const intoProgram = host.routes.find(
    ({ holder, device }) => holder === 'kernel' && device !== BRIDGE && device === toPeer?.device,
  )
  return (
    <>
      <Mapping from={host.subnets[0]!} to={BRIDGE} />
      {build.tunnel === 'userspace' ? (
        <Mapping from={intoProgram!.subnet} to={intoProgram!.device} />
      ) : (
        toPeer &&
        build.filled.includes('route') && <Row {...props} table="route" from={toPeer.subnet} to={toPeer.via!} />
      )}
      {host.routes.some(({ subnet }) => subnet === DEFAULT_ROUTE) && (
        <Mapping from={picture.anyOther} to={picture.router} />
      )}
    </>
  )
}

function Tunnel(props: HostProps) {
  const { host, build, showsTables, onNewMac } = props
  const { picture } = useTexts().tour
  const device = deviceWithRole(host, 'tunnel')!
  const { mac, vni, port } = device.tunnel!
  const tables = showsTables && <TunnelTables {...props} />
  if (build.tunnel === 'userspace') {
    const toPeer = peerRoute(host)!
    return (
      <>
        <PartBox name={boxName(host.name, 'tunnel')} kind="device">
          <b>{device.name}</b> <span class="dim">TUN</span>
        </PartBox>
        <PartBox name={boxName(host.name, 'engine')} kind="program">
          <b>flannelette</b> <span class="dim">{picture.program}</span>
          <Mapping from={toPeer.subnet} to={toPeer.via!} />
          {tables}
        </PartBox>
      </>
    )
  }
  return (
    <PartBox name={boxName(host.name, 'tunnel')} kind="tunnel">
      <b>{device.name}</b> {showsTables && <Value text={mac!} />}
      {showsTables && build.filled.includes('fdb') && <span class="tour-note dim">{picture.settings(vni, port)}</span>}
      {onNewMac && (
        <button type="button" onClick={onNewMac}>
          {picture.newMac}
        </button>
      )}
      {tables}
    </PartBox>
  )
}

/** The FDB enters the picture when the ARP table lets a packet get that far. */
function TunnelTables(props: HostProps) {
  const { host, build } = props
  const { picture } = useTexts().tour
  const { mac, destination } = host.fdb[0]!
  const rows = [
    { table: 'arp', from: peerRoute(host)!.via!, to: mac },
    { table: 'fdb', from: mac, to: destination },
  ] as const
  const isWaitingForArp = build.filled.includes('route') && !build.filled.includes('arp')
  return (
    <>
      {rows.slice(0, isWaitingForArp ? 1 : 2).map((row) => (
        <PartBox key={row.table} name={boxName(host.name, row.table)} kind="table">
          <b>{picture.tables[row.table]}</b>
          {build.filled.includes(row.table) ? <Row {...props} {...row} /> : <span class="dim">{picture.empty}</span>}
        </PartBox>
      ))}
    </>
  )
}

function Row({
  host,
  build,
  table,
  from,
  to,
  onToggleRow,
}: HostProps & { table: TourTable; from: string; to: string }) {
  const { picture } = useTexts().tour
  const box = boxName(host.name, table)
  const isDeleted = build.deleted.includes(box)
  if (onToggleRow === undefined) return <Mapping from={from} to={to} />
  return (
    <button type="button" class="tour-row" data-deleted={isDeleted} onClick={() => onToggleRow(box)}>
      <span class="visually-hidden">{isDeleted ? picture.restoreRow : picture.deleteRow}</span>
      <Mapping from={from} to={to} />
    </button>
  )
}

// One host in the picture, and the shapes of which the picture is made.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import type { StopPlace } from '../../../tools/why/way/stop.ts'
import { useTexts } from '../language.tsx'
import {
  bottomOf,
  centreOf,
  type HostArea,
  type Layout,
  LEVELS,
  type Level,
  MARGIN,
  type Rect,
  shownAddress,
} from './layout.ts'
import type { Point } from './track.ts'

interface Light {
  /** Absent for a part that is not on the packet's way. */
  readonly state?: 'ahead' | 'here' | 'dropped' | 'out-of-sight' | 'passed'
  /** Of the stop, if the packet is here. */
  readonly place?: StopPlace
  readonly onClick?: (() => void) | undefined
}

export type Lighting = (box: Rect) => Light

type Table = 'arp' | 'fdb'

/** Mean width of a Latin letter in the widest usual font, by class of text. */
const LETTER_WIDTHS = { 'map-name': 9.4, 'map-title': 7.9, 'map-detail': 6.3 }
const TABLE_WIDTH = 30

/** What lies below the trail: the frame, the band of userspace, and the wires. */
export function HostFrame({ column: { host, frame, pods, boxes }, layout }: { column: HostArea; layout: Layout }) {
  const { parts } = useTexts().map
  const x = centreOf(frame)
  const link = layout.links.find(({ name }) => name === host.link)!
  const top = Object.values(boxes)[0]?.y ?? bottomOf(frame)
  const { engine } = boxes
  const nameRoom = Math.min(host.name.length * LETTER_WIDTHS['map-name'], frame.width - 2 * MARGIN)
  const subnetRoom = frame.width - 2 * MARGIN - nameRoom - 6
  return (
    <g class="map-host" data-known={host.isKnown}>
      <rect {...frame} rx="12" />
      <Label kind="map-name" x={frame.x + MARGIN} y={21} room={nameRoom} text={host.name} />
      {subnetRoom > 70 && (
        <Label x={frame.x + frame.width - MARGIN} y={21} room={subnetRoom} text={host.subnets[0] ?? ''} anchor="end" />
      )}
      {!host.isKnown && (
        <Label x={x} y={bottomOf(frame) / 2} room={frame.width - 8} text={parts.unknown} anchor="middle" />
      )}
      {engine && (
        <>
          <rect
            class="map-userspace"
            x={frame.x + 1}
            y={engine.y - 16}
            width={frame.width - 2}
            height={engine.height + 24}
          />
          <path
            class="map-border"
            d={`M${frame.x} ${engine.y - 16}h${frame.width}m0 ${engine.height + 24}H${frame.x}`}
          />
          <Label x={engine.x} y={engine.y - 20} room={70} text={parts.kernel} />
          <Label x={engine.x} y={engine.y - 4} room={70} text={parts.userspace} />
        </>
      )}
      <Wire
        points={[
          [x, top],
          [x, link.y],
        ]}
      />
      {pods.map(({ name, veth }) => (
        <Wire
          key={name}
          points={[
            [centreOf(veth), veth.y],
            [centreOf(veth), Math.max(top, bottomOf(veth))],
          ]}
        />
      ))}
    </g>
  )
}

/** What lies above the trail: pods and devices. */
export function HostParts({ column, lighting }: { column: HostArea; lighting: Lighting }) {
  const { parts } = useTexts().map
  const { bridge, tunnel, nic } = column.devices
  const { encapsulation = 'none', isUserspace } = tunnel?.tunnel ?? {}
  const { title: form, nextHop, engine } = ENCAPSULATIONS[encapsulation]
  const hasVtep = nextHop === 'vtep-mac'
  const tunnelKind = isUserspace ? 'TUN' : form
  const contents: Record<Level, readonly [title: string, detail: string, tables: readonly Table[]]> = {
    bridge: [bridge?.name ?? 'cni0', `${parts.bridge} ${shownAddress(bridge)}`, []],
    route: [
      parts.routes,
      parts.routeCount(column.host.routes.filter(({ holder }) => holder === 'kernel').length),
      ['arp'],
    ],
    tunnel: [
      tunnel?.name ?? '',
      tunnel ? `${tunnelKind} · MTU ${tunnel.mtuBytes}` : '',
      hasVtep && !isUserspace ? ['fdb'] : [],
    ],
    engine: [parts.engine, engine === null ? form : 'flannelette', hasVtep ? ['arp', 'fdb'] : []],
    nic: [nic?.name ?? 'eth0', shownAddress(nic), []],
  }
  return (
    <g>
      {column.pods.map(({ name, address, box, veth }) => (
        <g key={name}>
          <Box rect={veth} kind="veth" title="" detail="" {...lighting(veth)} />
          {[veth.y, bottomOf(veth)].map((y) => (
            <circle key={y} class="map-plug" cx={centreOf(veth)} cy={y} r="4.5" />
          ))}
          <Label x={centreOf(veth) + 7} y={veth.y + 14} room={30} text="veth" />
          <Box rect={box} kind="pod" title={name} detail={address} {...lighting(box)} />
        </g>
      ))}
      {LEVELS.map((level) => {
        const rect = column.boxes[level]
        const [title, detail, tables] = contents[level]
        return (
          rect && (
            <Box
              key={level}
              rect={rect}
              kind={level}
              title={title}
              detail={detail}
              tables={tables}
              {...lighting(rect)}
            />
          )
        )
      })}
    </g>
  )
}

interface BoxProps extends Light {
  readonly rect: Rect
  readonly kind: string
  readonly title: string
  readonly detail: string
  readonly tables?: readonly Table[]
}

export function Box({ rect, kind, title, detail, tables = [], state, place, onClick }: BoxProps) {
  const inset = kind === 'pod' ? 3 : 8
  const room = rect.width - 2 * inset
  const at = kind === 'pod' ? ({ x: centreOf(rect), anchor: 'middle' } as const) : { x: rect.x + inset }
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: a shortcut for the pointer; the slider reaches the same stops
    <g class="map-box" data-kind={kind} data-state={state} onClick={onClick}>
      <rect class="map-face" {...rect} rx="7" />
      <Label kind="map-title" {...at} y={rect.y + 15.5} room={room - tables.length * TABLE_WIDTH} text={title} />
      <Label {...at} y={rect.y + 32} room={room} text={detail} />
      {tables.map((table, index) => {
        const x = rect.x + rect.width - 2 - (tables.length - index) * TABLE_WIDTH
        return (
          <g key={table} class="map-table" data-lit={place === table}>
            <rect class="map-face" x={x} y={rect.y + 4} width={TABLE_WIDTH - 2} height="14" rx="4" />
            <text x={x + TABLE_WIDTH / 2 - 1} y={rect.y + 14.5}>
              {table.toUpperCase()}
            </text>
          </g>
        )
      })}
    </g>
  )
}

interface LabelProps {
  readonly kind?: keyof typeof LETTER_WIDTHS
  readonly x: number
  readonly y: number
  /** A longer text is condensed to this width. */
  readonly room: number
  readonly text: string
  readonly anchor?: 'middle' | 'end'
}

export function Label({ kind = 'map-detail', x, y, room, text, anchor }: LabelProps) {
  if (text === '') return null
  const letters = text.length + 0.7 * (text.match(/\p{Script=Han}/gu)?.length ?? 0)
  const fit = letters * LETTER_WIDTHS[kind] > room && ({ textLength: room, lengthAdjust: 'spacingAndGlyphs' } as const)
  return (
    <text class={kind} x={x} y={y} text-anchor={anchor} {...fit}>
      {text}
    </text>
  )
}

export function Wire({ points, isDashed = false }: { points: readonly Point[]; isDashed?: boolean }) {
  return <polyline class="map-wire" data-dashed={isDashed} points={points.join(' ')} />
}

// The packet on the map: one coloured block for each header. It moves along its track, and then gains or loses blocks.
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Stop, StopHeader, WayEnd } from '../../../tools/why/way/stop.ts'
import { compareHeaders, hasNewMacs, type ShownHeader, ttlChange } from './header-changes.ts'
import { isMotionWanted } from './player.tsx'
import { distancesAlong, type Point, type Stretch } from './track.ts'

/** Equals `--move` in drawing.css. */
const MOVE_MS = 550
const HEIGHT = 17

const BLOCKS: Readonly<Record<StopHeader['layer'], readonly [label: string, width: number]>> = {
  ethernet: ['Eth', 22],
  ipv4: ['IP', 15],
  ipv6: ['IP', 15],
  udp: ['UDP', 25],
  tcp: ['TCP', 25],
  icmp: ['ICMP', 30],
  vxlan: ['VXLAN', 37],
  wireguard: ['WG', 24],
  encrypted: ['•••••', 40],
  data: ['', 0],
}

/** The three ends differ in sign and word as well as in colour. */
export const END_SIGNS: Readonly<Record<WayEnd, string>> = { delivered: '✓', dropped: '✗', 'out-of-sight': '?' }

const END_STROKES: Readonly<Record<WayEnd, string>> = {
  delivered: 'M-4.5 0l3 3.5l6-7',
  dropped: 'M-4-4l8 8m0-8l-8 8',
  'out-of-sight': 'M-3-2.5a3 3 0 1 1 4.2 2.7q-1.2.5-1.2 1.6m0 3.6v.1',
}

const translation = ([x, y]: Point) => `translate(${x}px, ${y}px)`
const widthOf = (headers: readonly StopHeader[]) => headers.reduce((sum, { layer }) => sum + BLOCKS[layer][1], 0)

interface PacketProps {
  readonly stops: readonly Stop[]
  readonly track: readonly Stretch[]
  readonly index: number
  /** Set at the last stop. */
  readonly end: WayEnd | undefined
}

export function Packet({ stops, track, index, end }: PacketProps) {
  const group = useRef<SVGGElement>(null)
  const shown = useRef(index)
  useLayoutEffect(() => {
    const step = index - shown.current
    shown.current = index
    if (Math.abs(step) !== 1 || !isMotionWanted()) return
    const points = step > 0 ? track[index]!.points : (track[index + 1]?.points ?? []).toReversed()
    const distances = distancesAlong(points)
    if (!distances.at(-1)) return
    const frames = points.map((point, at) => ({
      transform: translation(point),
      offset: distances[at]! / distances.at(-1)!,
    }))
    const motion = group.current!.animate(frames, { duration: MOVE_MS, easing: 'ease-in-out' })
    return () => motion.cancel()
  }, [index])
  const { headers } = stops[index]!
  const earlier = stops[index - 1]?.headers
  const { present, removed } = compareHeaders(headers, earlier)
  const block = (shownHeader: ShownHeader, among: readonly StopHeader[], isGone: boolean) => {
    const x = widthOf(among.slice(0, among.indexOf(shownHeader.header))) - widthOf(among) / 2
    return <Block key={shownHeader.key} shown={shownHeader} x={x} isGone={isGone} />
  }
  return (
    <g ref={group} class="map-packet" style={{ transform: translation(track[index]!.points.at(-1)!) }}>
      {[...removed.map((one) => block(one, earlier!, true)), ...present.map((one) => block(one, headers, false))]}
      {end && (
        <g class="map-end" data-end={end} transform={`translate(${Math.min(widthOf(headers) / 2 + 11, 78)})`}>
          <circle r="9.5" />
          <path d={END_STROKES[end]} />
        </g>
      )}
    </g>
  )
}

function Block({ shown, x, isGone }: { shown: ShownHeader; x: number; isGone: boolean }) {
  const [label, width] = BLOCKS[shown.header.layer]
  if (width === 0) return null
  const isChanged = ttlChange(shown) !== null || hasNewMacs(shown)
  const change = isGone ? 'gone' : shown.isAdded ? 'added' : isChanged ? 'changed' : undefined
  return (
    <g class="map-block" data-tone={shown.tone} data-change={change} style={{ transform: `translateX(${x}px)` }}>
      <rect class="map-face" y={-HEIGHT / 2} width={width} height={HEIGHT} rx="3" />
      <text x={width / 2} y="3.5">
        {label}
      </text>
    </g>
  )
}

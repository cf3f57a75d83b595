// The picture: hosts on their underlay, the store, and a packet with the trail of its way.
import './drawing.css'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Stop } from '../../../tools/why/way/stop.ts'
import type { Network } from '../../way/network.ts'
import type { Way } from '../../way/trip.ts'
import { useTexts } from '../language.tsx'
import { Box, HostFrame, HostParts, Label, type Lighting, Wire } from './host-column.tsx'
import { bottomOf, centreOf, type Layout, layoutOf, MIN_WIDTH, type Rect } from './layout.ts'
import { Packet } from './packet.tsx'
import { endAt } from './stop-card.tsx'
import { distancesAlong, routerWire, type Stretch, trackOf } from './track.ts'

/** The normal text size, pixels. The picture grows with the text. */
const NORMAL_TEXT_PX = 15
const NO_STOPS: readonly Stop[] = []

interface DrawingProps {
  readonly network: Network
  readonly way: Way | null
  readonly index: number
  /** Called with the next stop at a part of the picture that is clicked. */
  onChoose?(index: number): void
}

export function Drawing({ network, way, index, onChoose }: DrawingProps) {
  const { map } = useTexts()
  const { frame, ruler, width } = useWidth()
  const stops = way?.stops ?? NO_STOPS
  const layout = useMemo(() => layoutOf(network, stops, width), [network, stops, width])
  const track = useMemo(() => trackOf(layout, stops), [layout, stops])
  const stop = stops[index]
  const end = way === null ? undefined : endAt(way, index)
  const lighting: Lighting = (box) => {
    const visits = track.flatMap((stretch, at) => (stretch.box === box ? at : []))
    if (stop === undefined || visits.length === 0) return {}
    const next = visits.find((at) => at > index) ?? visits[0]!
    const onClick = onChoose && (() => onChoose(next))
    if (track[index]!.box !== box) return { state: visits[0]! < index ? 'passed' : 'ahead', onClick }
    return { state: end === undefined || end === 'delivered' ? 'here' : end, place: stop.place, onClick }
  }
  const names = layout.columns.map(({ host }) => host.name).join(', ')
  return (
    <div ref={frame} class="map-drawing">
      <div ref={ruler} class="map-ruler" />
      <svg viewBox={`0 0 ${layout.width} ${layout.height}`} role="img" aria-label={map.picture(names, network.backend)}>
        {layout.columns.map((column) => (
          <HostFrame key={column.host.name} column={column} layout={layout} />
        ))}
        <Underlay layout={layout} lighting={lighting} />
        {stop && <Trail key={`${width} ${way!.from} ${way!.to}`} track={track} index={index} />}
        {layout.columns.map((column) => (
          <HostParts key={column.host.name} column={column} lighting={lighting} />
        ))}
        <Foot layout={layout} network={network} lighting={lighting} />
        {stop && <Packet key={`${way!.from} ${way!.to}`} stops={stops} track={track} index={index} end={end} />}
      </svg>
    </div>
  )
}

/** Returns the width of `frame` in units of the layout. `ruler` is one rem wide, and so reports a change of the text size. */
function useWidth() {
  const frame = useRef<HTMLDivElement>(null)
  const ruler = useRef<HTMLDivElement>(null)
  const [width, setWidth] = useState(MIN_WIDTH)
  useLayoutEffect(() => {
    const elements = [frame.current!, ruler.current!]
    const measure = () => {
      const [framePx, textPx] = elements.map((element) => element.getBoundingClientRect().width)
      setWidth(Math.max(MIN_WIDTH, Math.round((framePx! * NORMAL_TEXT_PX) / textPx!) || 0))
    }
    const observer = new ResizeObserver(measure)
    for (const element of elements) observer.observe(element)
    measure()
    return () => observer.disconnect()
  }, [])
  return { frame, ruler, width }
}

function Trail({ track, index }: { track: readonly Stretch[]; index: number }) {
  const pointsOf = (stretches: readonly Stretch[]) => stretches.flatMap(({ points }) => points)
  const lengthOf = (stretches: readonly Stretch[]) => distancesAlong(pointsOf(stretches)).at(-1)!
  const strokeDasharray = `${lengthOf(track.slice(0, index + 1))} ${lengthOf(track) + 1}`
  // Chromium misplaces the dashes of a line that has the shape of a U. A slanted end, which the dash never reaches, prevents it.
  const [x, y] = pointsOf(track).at(-1)!
  const points = [...pointsOf(track), [x + 1, y + 1]].join(' ')
  return <polyline class="map-trail" points={points} style={{ strokeDasharray }} />
}

function Underlay({ layout: { links, router, store, others }, lighting }: { layout: Layout; lighting: Lighting }) {
  const { parts } = useTexts().map
  const stub = (box: Rect, link: Rect | undefined, isDashed: boolean) =>
    link && (
      <Wire
        isDashed={isDashed}
        points={[
          [centreOf(box), bottomOf(link)],
          [centreOf(box), box.y],
        ]}
      />
    )
  return (
    <>
      {stub(store, links[0], true)}
      {others.names.length > 0 && router === null && stub(others.box, links.at(-1), false)}
      {router && links.map((link) => <Wire key={link.name} points={routerWire(link, router)} />)}
      {links.map((link) => {
        const { name, ...rect } = link
        return (
          <g key={name} class="map-link" data-state={lighting(link).state}>
            <rect class="map-face" {...rect} rx={rect.height / 2} />
            <Label x={rect.x + 11} y={rect.y + 15} room={72} text={links.length > 1 ? name : parts.underlay} />
          </g>
        )
      })}
    </>
  )
}

function Foot({ layout, network, lighting }: { layout: Layout; network: Network; lighting: Lighting }) {
  const { parts } = useTexts().map
  const { names, box } = layout.others
  return (
    <>
      <Box rect={layout.store} kind="store" title={parts.store} detail={parts.storeExample} />
      {layout.router && (
        <Box
          rect={layout.router}
          kind="router"
          title={network.router!.isCloud ? parts.cloud : parts.router}
          detail={parts.routerDetail}
          {...lighting(layout.router)}
        />
      )}
      {names.length > 0 && (
        <Box rect={box} kind="others" title={names[0]!} detail={parts.others(names.length - 1)} {...lighting(box)} />
      )}
    </>
  )
}

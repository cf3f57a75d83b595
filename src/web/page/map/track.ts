// The line that a packet follows on the map: where it rests at each stop, and the corners between two stops.
import type { Stop } from '../../../tools/why/way/stop.ts'
import { bottomOf, centreOf, type HostArea, type Layout, levelOf, MARGIN, type Rect } from './layout.ts'

export type Point = readonly [x: number, y: number]

export interface Stretch {
  /** From the stop before; the packet rests at the last one. */
  readonly points: readonly Point[]
  /** The part of the map that the stop lights. */
  readonly box: Rect
}

interface Rest {
  readonly at: Point
  readonly box: Rect
  readonly column?: HostArea
}

/** The packet covers the second line of a box, and leaves its name readable. */
const SECOND_LINE = 29

/** Returns one stretch for each stop. */
export function trackOf(layout: Layout, stops: readonly Stop[]): Stretch[] {
  const rests = stops.map((stop, index) => restOf(layout, stop, stops[index - 1], stops[index + 1]))
  return rests.map((rest, index) => {
    const before = rests[index - 1]
    return { box: rest.box, points: before ? [before.at, ...cornersOf(layout, before, rest), rest.at] : [rest.at] }
  })
}

/** Returns the distance of each point from the first. */
export function distancesAlong(points: readonly Point[]): number[] {
  let sum = 0
  return points.map(([x, y], index) => {
    const [lastX, lastY] = points[Math.max(0, index - 1)]!
    sum += Math.hypot(x - lastX, y - lastY)
    return sum
  })
}

/** Returns the wire from a link down to the router. */
export function routerWire(link: Rect, router: Rect): Point[] {
  // The name of the link stands at its left end.
  const x = clamp(centreOf(router), link.x + 66, link.x + link.width - 34)
  const port = clamp(x, router.x + 16, router.x + router.width - 16)
  const bend = (bottomOf(link) + router.y) / 2
  return [
    [x, middleOf(link)],
    [x, bend],
    [port, bend],
    [port, router.y + SECOND_LINE],
  ]
}

const clamp = (value: number, least: number, greatest: number) => Math.max(least, Math.min(value, greatest))
const middleOf = ({ y, height }: Rect) => y + height / 2
const inside = (box: Rect): Rest => ({ box, at: [centreOf(box), box.y + SECOND_LINE] })

function restOf(layout: Layout, stop: Stop, before: Stop | undefined, after: Stop | undefined): Rest {
  const columnOf = (one: Stop | undefined) => layout.columns.find(({ host }) => host.name === one?.host)
  const column = stop.side === 'between' ? undefined : columnOf(stop)
  if (column !== undefined) {
    const level = levelOf(stop)
    const pod = column.pods.find(({ name }) => name === stop.pod)
    const box = level === null ? pod?.[stop.place === 'veth' ? 'veth' : 'box'] : column.boxes[level]
    const rest = inside(box ?? column.frame)
    return { ...rest, column, ...(stop.place === 'veth' && { at: [rest.at[0], rest.at[1] - 3] }) }
  }
  if (stop.place !== 'underlay' && layout.router !== null) return inside(layout.router)
  const ends = [before, after].flatMap((one) => columnOf(one) ?? [])
  const link = layout.links.find(({ name }) => name === (ends[0]?.host.link ?? stop.host))
  if (link === undefined) return inside(layout.router ?? layout.others.box)
  // Between two hosts of a link the packet rests halfway. Beside a router it stays below its host, where it has room.
  const x = ends.length === 0 ? centreOf(link) : ends.reduce((sum, { frame }) => sum + centreOf(frame), 0) / ends.length
  return { box: link, at: [x, middleOf(link)] }
}

function cornersOf({ router, links, width }: Layout, from: Rest, to: Rest): Point[] {
  if (from.box === to.box) return []
  const link = links.find((one) => one === from.box || one === to.box)
  if (link !== undefined && router !== null && (from.box === router || to.box === router))
    return to.box === router ? routerWire(link, router) : routerWire(link, router).toReversed()
  const [upper, lower] = from.at[1] < to.at[1] ? [from.at, to.at] : [to.at, from.at]
  const { column } = from
  const isBetween = ({ y, height }: Rect) => y > upper[1] && y + height < lower[1]
  const skipped = column === to.column ? [column?.boxes.tunnel, column?.boxes.engine] : []
  if (column === undefined || !skipped.some((box) => box !== undefined && isBetween(box))) return [[upper[0], lower[1]]]
  // A packet that does not use the tunnel passes it on the side that faces the middle of the picture.
  const { frame } = column
  const lane = centreOf(frame) < width / 2 ? frame.x + frame.width - MARGIN / 2 : frame.x + MARGIN / 2
  return [
    [lane, from.at[1]],
    [lane, to.at[1]],
  ]
}

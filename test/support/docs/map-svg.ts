// Joins the stops of the map into one SVG that moves by CSS alone: GitHub shows it as an image, in which no script runs.
import { distancesAlong, type Point } from '../../../src/web/page/map/track.ts'
import type { MapShapes } from './map-shapes.ts'

const STOP_SECONDS = 3
/** The share of that time in which the packet moves on. */
const MOVING = 0.2
const PADDING = 14

/** With reduced motion, the picture stands still at the stop `still`. */
export function movingMap(stops: readonly MapShapes[], title: string, still: number): string {
  const percent = (time: number) => `${Number(((100 * time) / stops.length).toFixed(3))}%`
  // Each shape is written once, with the stops at which it is seen: a string of 0 and 1.
  const shapes = new Map<string, { layer: number; seen: string[] }>()
  const PACKET_LAYER = Number.MAX_SAFE_INTEGER
  for (const [index, stop] of stops.entries()) {
    for (const [layer, svg] of [...stop.shapes, [PACKET_LAYER, stop.packet] as const]) {
      if (!shapes.has(svg)) shapes.set(svg, { layer, seen: stops.map(() => '0') })
      shapes.get(svg)!.seen[index] = '1'
    }
  }
  const patterns: string[] = []
  const layers = (first: number, last: number) => {
    const chosen = [...shapes].filter(([, { layer }]) => first <= layer && layer <= last)
    const groups: { pattern: string; svg: string }[] = []
    const rows = chosen.map(([svg, { layer, seen }]) => ({ svg, layer, pattern: seen.join('') }))
    for (const { svg, pattern } of rows.sort((a, b) => a.layer - b.layer || a.pattern.localeCompare(b.pattern))) {
      if (groups.at(-1)?.pattern === pattern) groups.at(-1)!.svg += svg
      else groups.push({ pattern, svg })
    }
    return groups.map(({ pattern, svg }) => {
      if (!pattern.includes('0')) return svg
      if (!patterns.includes(pattern)) patterns.push(pattern)
      return `<g class="a" style="animation-name:s${patterns.indexOf(pattern)}">${svg}</g>`
    })
  }
  const { trail, width } = stops[0]!
  const body = [
    ...layers(0, trail.layer),
    `<polyline class="a m" style="animation-name:trail" points="${trail.points}" fill="none" stroke="${trail.colour}" stroke-width="4" stroke-linejoin="round"/>`,
    ...layers(trail.layer + 1, PACKET_LAYER - 1),
    `<g class="a m" style="animation-name:packet">${layers(PACKET_LAYER, PACKET_LAYER).join('')}</g>`,
  ]
  const moments = momentsOf(stops)
  const keyframes = (name: string, frames: readonly string[]) => `@keyframes ${name}{${frames.join('')}}`
  const visibility = (pattern: string) =>
    [...pattern, pattern.at(-1)].flatMap((seen, index) =>
      seen === pattern[index - 1] && index < pattern.length ? [] : `${percent(index)}{opacity:${seen}}`,
    )
  const style = [
    'svg{font-family:"DejaVu Sans",Verdana,sans-serif}.mono{font-family:"DejaVu Sans Mono",Menlo,Consolas,monospace}',
    `.a{animation:${stops.length * STOP_SECONDS}s step-end infinite}.m{animation-timing-function:linear}`,
    `@media (prefers-reduced-motion:reduce){.a{animation-delay:-${(still + 0.5) * STOP_SECONDS}s;animation-play-state:paused}}`,
    keyframes(
      'packet',
      moments.map(({ time, at: [x, y] }) => `${percent(time)}{transform:translate(${x}px,${y}px)}`),
    ),
    keyframes(
      'trail',
      moments.map(({ time, distance }) => `${percent(time)}{stroke-dasharray:${distance.toFixed(1)} 9999}`),
    ),
    ...patterns.map((pattern, index) => keyframes(`s${index}`, visibility(pattern))),
  ]
  const [outerWidth, outerHeight] = [width, Math.max(...stops.map(({ height }) => height))].map((side) =>
    Math.ceil(side + 2 * PADDING),
  )
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${outerWidth}" height="${outerHeight}" viewBox="${-PADDING} ${-PADDING} ${outerWidth} ${outerHeight}" role="img">`,
    `<title>${title}</title>`,
    `<style>\n${style.join('\n')}\n</style>`,
    `<rect x="${-PADDING}" y="${-PADDING}" width="100%" height="100%" rx="12" fill="#fff"/>`,
    ...body,
    '</svg>\n',
  ].join('\n')
}

/** Returns when the packet passes each point of its trail. Stop N begins at the time N. */
function momentsOf(stops: readonly MapShapes[]): { time: number; at: Point; distance: number }[] {
  const points = stops[0]!.trail.points.split(' ').map((pair) => pair.split(',').map(Number) as unknown as Point)
  const distances = distancesAlong(points)
  const rests = stops.map(({ trail }) => distances.findIndex((distance) => Math.abs(distance - trail.length) < 0.1))
  const moment = (time: number, point: number) => ({ time, at: points[point]!, distance: distances[point]! })
  const moves = rests.slice(1).flatMap((to, index) => {
    const from = rests[index]!
    const share = (point: number) => (distances[point]! - distances[from]!) / (distances[to]! - distances[from]!)
    const passed = to === from ? [] : Array.from({ length: to - from + 1 }, (_, step) => from + step)
    return passed.map((point) => moment(index + 1 - MOVING * (1 - share(point)), point))
  })
  const all = [moment(0, 0), ...moves, moment(stops.length, rests.at(-1)!)]
  return all.filter(({ time }, index) => time !== all[index - 1]?.time)
}

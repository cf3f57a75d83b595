// The geometry of the map, for the ways of the simulation: what is drawn where, and how the packet gets from stop to stop.
import { describe, expect, test } from 'vitest'
import { bottomOf, layoutOf, MIN_WIDTH, type Rect } from '../../../../../src/web/page/map/layout.ts'
import { trackOf } from '../../../../../src/web/page/map/track.ts'
import { tripIn } from '../../../../../src/web/simulation/sample-trip.ts'
import type { Setup } from '../../../../../src/web/simulation/scenario.ts'

const SETUPS: Record<string, Setup> = {
  vxlan: { hosts: 8, encapsulation: 'vxlan' },
  'a kernel host and a router': { hosts: 8, encapsulation: 'vxlan', kernel: ['host1'], routed: ['host2', 'host7'] },
  DirectRouting: { hosts: 8, encapsulation: 'vxlan', directRouting: true },
  udp: { hosts: 8, encapsulation: 'udp' },
  'host-gw': { hosts: 8, encapsulation: 'host-gw' },
  'host-gw and a router': { hosts: 8, encapsulation: 'host-gw', routed: ['host7'] },
}

const ping = (setup: Setup, to = 'pod7.2') => tripIn(setup, { from: 'pod1.1', to, protocol: 'icmp', sizeBytes: 84 })
const overlap = (a: Rect, b: Rect) =>
  a.x < b.x + b.width && b.x < a.x + a.width && a.y < bottomOf(b) && b.y < bottomOf(a)
const holds = (box: Rect, [x, y]: readonly [number, number]) => overlap(box, { x, y, width: 0, height: 0 })

describe.each(Object.entries(SETUPS))('%s', (_, setup) => {
  test.each([MIN_WIDTH, 560, 1500])(
    'at the width %d, parts lie apart, and the packet rests in that of its stop',
    (width) => {
      for (const { network, ways } of ['pod7.2', 'pod1.2', '10.244.99.7'].map((to) => ping(setup, to))) {
        for (const { stops } of ways) {
          const layout = layoutOf(network, stops, width)
          const { columns, links, router, store, others } = layout
          const inHosts = columns.flatMap(({ pods, boxes }) => [
            ...pods.flatMap(({ box, veth }) => [box, veth]),
            ...Object.values(boxes),
          ])
          const parts = [...inHosts, ...links, store, others.box, ...(router ? [router] : [])]
          for (const part of parts) {
            expect(parts.filter((other) => overlap(part, other))).toEqual([part])
            expect(part.x >= 0 && part.x + part.width <= width && bottomOf(part) <= layout.height).toBe(true)
          }
          expect([...columns.map(({ host }) => host.name), ...others.names].sort()).toEqual(
            network.hosts.map(({ name }) => name),
          )
          for (const [index, { box, points }] of trackOf(layout, stops).entries()) {
            const { host, side } = stops[index]!
            const frame = columns.find((column) => column.host.name === host)?.frame
            expect(parts).toContain(box)
            expect(holds(box, points.at(-1)!)).toBe(true)
            if (side !== 'between') expect(overlap(frame!, box)).toBe(true)
            // Wires are level or upright.
            expect(
              points.filter(([x, y], at) => at > 0 && x !== points[at - 1]![0] && y !== points[at - 1]![1]),
            ).toEqual([])
          }
        }
      }
    },
  )
})

test('a host has the rows of its dataplane, and a reply finds the hosts where the request left them', () => {
  const rowsIn = (name: string, leg: number) => {
    const { network, ways } = ping(SETUPS[name]!)
    const { columns } = layoutOf(network, ways[leg]!.stops, MIN_WIDTH)
    return columns.map(({ host, boxes }) => `${host.name}: ${Object.keys(boxes).join(' ')}`)
  }
  for (const leg of [0, 1]) {
    expect(rowsIn('a kernel host and a router', leg)).toEqual([
      'host1: bridge route tunnel nic',
      'host7: bridge route tunnel engine nic',
    ])
    expect(rowsIn('host-gw', leg)).toEqual(['host1: bridge route nic', 'host7: bridge route nic'])
  }
})

test('with DirectRouting the trail does not touch the tunnel device', () => {
  const { network, ways } = ping(SETUPS.DirectRouting!)
  const layout = layoutOf(network, ways[0]!.stops, MIN_WIDTH)
  const points = trackOf(layout, ways[0]!.stops).flatMap((hop) => hop.points)
  const lines = points.slice(1).map(([x, y], at) => {
    const [fromX, fromY] = points[at]!
    return { x: Math.min(x, fromX), y: Math.min(y, fromY), width: Math.abs(x - fromX), height: Math.abs(y - fromY) }
  })
  for (const { boxes } of layout.columns) expect(lines.filter((line) => overlap(line, boxes.tunnel!))).toEqual([])
})

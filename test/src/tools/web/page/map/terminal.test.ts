// The commands and rows beside stops that no healthy lab has. test/long/web/path.long.test.ts runs the usual ones.
import { expect, it } from 'vitest'
import { tripIn } from '../../../../../../src/learn/simulation/sample-trip.ts'
import { terminalAt } from '../../../../../../src/tools/web/page/map/terminal.ts'
import type { PathHop, RouteRow } from '../../../../../../src/tools/why/hops/hop.ts'

const PING = { from: 'pod1.1', to: 'pod2.1', protocol: 'icmp', sizeBytes: 84 } as const
const { network, ways } = tripIn({ hosts: 2, encapsulation: 'vxlan', routed: ['host2'] }, PING)
const stopAt = (place: PathHop['place']) => ways[0]!.stops.find((stop) => stop.place === place)!

const route = (subnet: string, via: string | null): RouteRow => ({ holder: 'kernel', subnet, via, device: 'eth0' })
const ROUTES = [route('0.0.0.0/0', '192.0.2.1'), route('10.244.2.2/32', 'fd00::2'), route('fd00::/64', null)]
const host = network.hosts[0]!
const ofEngine = host.routes.filter(({ holder }) => holder === 'engine')
const withRoutes = { ...network, hosts: [{ ...host, routes: [...ROUTES, ...ofEngine] }] }
const atRoute = (row: RouteRow) => terminalAt(withRoutes, { ...stopAt('route'), match: { table: 'routes', row } })

it('lists the routes of one family, as ip prints them', () => {
  expect(atRoute(ROUTES[1]!)).toMatchObject({
    command: 'ip route',
    rows: ['default via 192.0.2.1 dev eth0', '10.244.2.2 via inet6 fd00::2 dev eth0'],
  })
  expect(atRoute(ROUTES[2]!)).toMatchObject({ command: 'ip -6 route', rows: ['fd00::/64 dev eth0'] })
})

it('names the table of a policy route, and lists no row of the main table', () => {
  expect(atRoute({ ...route('10.244.0.0/16', null), table: '100' })).toMatchObject({
    command: 'ip route show table 100',
    rows: ['10.244.0.0/16 dev eth0'],
  })
})

it.each([
  ['route', 'unroutable', 'ip route', 2],
  ['engine', 'no-route', 'flannelette status -o table', ofEngine.length],
] as const)('lists the table in which the %s has found nothing', (place, reason, command, count) => {
  const stop: PathHop = { ...stopAt(place), match: null, decision: { kind: 'drop', reason, detail: '' } }
  const terminal = terminalAt(withRoutes, stop)
  expect(terminal).toMatchObject({ command, lit: null })
  expect(terminal!.rows).toHaveLength(count)
})

it('takes the port of VXLAN from the packet, and quotes the name of a device', () => {
  const nic = stopAt('nic')
  const headers = nic.headers.map((header) => (header.layer === 'udp' ? { ...header, destinationPort: 4790 } : header))
  const terminal = terminalAt(network, { ...nic, device: 'a;b', headers })
  expect(terminal!.command).toBe("tcpdump -envi 'a;b' -T vxlan udp port 4790")
})

it('runs the command of the router in the switch of a lab', () => {
  expect(terminalAt(network, stopAt('router'))).toMatchObject({ member: 'switch', command: 'ip route' })
})

// What the tour says is what its pictures show: the right choice of each stop against the packet of that stop.
import { expect, test } from 'vitest'
import { type PacketScene, planTour, type TourStop } from '../../../../../src/web/playground/tour/tour-stops.ts'
import { en } from '../../../../../src/web/texts/en/index.ts'

const { stops, values } = planTour()

function stopNamed(name: TourStop['name']) {
  const { right, asking, answering } = stops.find((stop) => stop.name === name)!
  const { trip, until } = answering as PacketScene
  const [way] = trip.ways
  const host2 = trip.network.hosts[1]!
  return { choice: en.tour.stops(values)[name].choices[right], asking, way: way!, shown: way!.stops[until]!, host2 }
}

test('each packet travels forwards between stops that its way has', () => {
  for (const scene of stops.flatMap(({ asking, answering }) => [asking, answering])) {
    if ('chapter' in scene) continue
    expect(scene.from).toBeGreaterThanOrEqual(0)
    expect(scene.until).toBeGreaterThanOrEqual(scene.from)
  }
})

test('on the underlay the packet has two destinations', () => {
  const { choice, shown, host2 } = stopNamed('tunnel')
  const destinations = shown.headers.flatMap((header) => (header.layer === 'ipv4' ? header.destination : []))
  expect([choice, shown.place, destinations]).toEqual(['Both', 'underlay', [host2.addresses[0], '10.244.2.2']])
  expect([values.host, values.pod]).toEqual(destinations)
})

test('ARP gives the MAC of the other VTEP, and the FDB its host', () => {
  const { choice, shown, host2 } = stopNamed('arp')
  const { mac } = host2.devices.find(({ name }) => name === 'flannel.1')!
  expect([choice, values.mac]).toEqual(['That of flannel.1 on host2', mac])
  expect(shown.match).toMatchObject({ table: 'neighbours', row: { address: values.nextHop, mac } })
  expect(stopNamed('fdb')).toMatchObject({
    choice: 'To the IP address of host2',
    shown: { match: { table: 'fdb', row: { mac, destination: host2.addresses[0] } } },
  })
})

test('the largest packet of a pod fills the underlay exactly', () => {
  const { choice, shown, way } = stopNamed('mtu')
  const length = shown.headers.reduce((sum, { part, bytes }) => sum + (part === 'link' ? 0 : bytes), 0)
  expect([choice, length, way.end]).toEqual(['1500 bytes', 1500, 'delivered'])
  expect([values.podMtuBytes, values.linkMtuBytes]).toEqual([1450, 1500])
  expect(values.bytes).toEqual({ ipv4: 20, udp: 8, vxlan: 8, ethernet: 14, all: 50 })
})

test('host-gw delivers on one link without a header, and the router has no route to a pod', () => {
  const { choice, shown, asking } = stopNamed('hostGw')
  const [direct] = (asking as PacketScene).trip.ways
  expect(direct!.end).toBe('delivered')
  expect(direct!.stops.flatMap(({ headers }) => headers).filter(({ part }) => part === 'tunnel')).toEqual([])
  expect([choice, shown]).toMatchObject(['It is lost', { place: 'router', decision: { reason: 'unroutable' } }])
})

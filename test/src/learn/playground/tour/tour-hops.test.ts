// What the tour says is what the simulation does: where the ping ends at each stop, and after each thing that can be touched.
import { expect, it } from 'vitest'
import { type Build, changed, tryPing } from '../../../../../src/learn/playground/tour/build.ts'
import { followPing } from '../../../../../src/learn/playground/tour/moments.ts'
import { type HopName, hopInLink, planTour, unexplainedAt } from '../../../../../src/learn/playground/tour/tour-hops.ts'

const { stops, values } = planTour()

function outcome(build: Build): string {
  const { isAnswered, moments, end } = followPing(tryPing(build).trip)
  return isAnswered ? 'answered' : `${moments[end]!.leg} lost at ${moments[end]!.box}`
}

function afterButton(name: HopName): Build {
  return changed(stops[name].start, stops[name].change!)
}

function restingHeaders(build: Build) {
  const { moments, rest } = followPing(tryPing(build).trip)
  return moments[rest]!.headers
}

it.each<[HopName, string, string]>([
  ['pods', 'request lost at pod1.1 pod', 'request lost at pod1.1 pod'],
  ['bridge', 'request lost at pod1.1 pod', 'request lost at host1 route'],
  ['route', 'request lost at host1 route', 'answered'],
  ['router', 'answered', 'request lost at router'],
  ['tunnel', 'request lost at router', 'request lost at router'],
  ['vtep', 'request lost at router', 'request lost at host1 arp'],
  ['arp', 'request lost at host1 arp', 'request lost at host1 fdb'],
  ['fdb', 'request lost at host1 fdb', 'answered'],
  ['mtu', 'answered', 'answered'],
  ['lease', 'request lost at router', 'answered'],
  ['etcd', 'answered', 'answered'],
  ['outside', 'reply lost at router', 'answered'],
  ['userspace', 'answered', 'answered'],
])('at the stop %s, the button turns "%s" into "%s"', (name, before, after) => {
  expect(outcome(stops[name].start)).toBe(before)
  expect(outcome(afterButton(name))).toBe(after)
})

it('gives the packet one envelope with the ARP row, and the others with the FDB row', () => {
  const layers = (name: HopName) => restingHeaders(afterButton(name)).map(({ layer }) => layer)
  const ping = layers('vtep')
  expect(ping.slice(0, 2)).toEqual(['ipv4', 'icmp'])
  expect(layers('arp')).toEqual(['ethernet', ...ping])
  expect(layers('fdb')).toEqual(['ipv4', 'udp', 'vxlan', 'ethernet', ...ping])
})

it.each([
  ['host1 route', 'request lost at router'],
  ['host1 arp', 'request lost at host1 arp'],
  ['host1 fdb', 'request lost at host1 fdb'],
  ['host2 route', 'reply lost at router'],
  ['host2 arp', 'reply lost at host2 arp'],
  ['host2 fdb', 'reply lost at host2 fdb'],
])('without the row %s: %s', (row, expected) => {
  expect(outcome(changed(stops.rows.start, { deleted: [row] }))).toBe(expected)
})

it('carries 1450 bytes in one packet with DF', () => {
  expect(values).toMatchObject({ overheadBytes: 50, podMtuBytes: 1450, linkMtuBytes: 1500 })
  expect(outcome(changed(stops.mtu.start, { sizeBytes: 1450 }))).toBe('answered')
  const { sentBytes, trip } = tryPing(changed(stops.mtu.start, { sizeBytes: 1450 }))
  expect(sentBytes).toEqual([1450])
  expect(trip.ways.map(({ flags }) => flags?.dontFragment)).toEqual([true, false])
})

it('fragments 1451 bytes as Linux does, and loses them only if DF is forced', () => {
  const { build, sentBytes, trip } = tryPing(afterButton('mtu'))
  expect(build.sizeBytes).toBe(1451)
  expect(sentBytes).toEqual([1444, 27])
  expect(trip.ways[0]!.flags).toEqual({ dontFragment: false, moreFragments: true })
  expect(outcome(changed(build, { forbidsFragments: true }))).toBe('request lost at pod1.1 pod')
})

it('spreads a new MAC only while etcd runs', () => {
  expect(outcome(changed(stops.etcd.start, { macChanges: 1 }))).toBe('answered')
  const stale = changed(afterButton('etcd'), { macChanges: 1 })
  expect(outcome(stale)).toBe('request lost at host2 tunnel')
  expect(outcome(changed(stale, { store: 'running' }))).toBe('answered')
})

it('gives a masqueraded ping the address of its host', () => {
  expect(restingHeaders(afterButton('outside'))[0]).toMatchObject({ source: values.sender, destination: values.router })
})

it('makes the same envelopes in userspace, but for the source port', () => {
  const withoutSourcePort = (build: Build) => restingHeaders(build).map((header) => ({ ...header, sourcePort: null }))
  expect(withoutSourcePort(afterButton('userspace'))).toEqual(withoutSourcePort(stops.userspace.start))
})

it.each<HopName>(['vtep', 'arp'])(
  'marks the tunnel device at the stop %s, because the next stop explains the table',
  (name) => {
    const { moments, end } = followPing(tryPing(afterButton(name)).trip, unexplainedAt(name))
    expect(moments[end]).toMatchObject({ box: 'host1 tunnel', place: 'tunnel' })
  },
)

it('opens each stop that the links of releases 0.4 to 0.10 name', () => {
  const released = 'pods bridge route router tunnel arp fdb fields rows mtu lease etcd outside userspace summary'.split(
    ' ',
  )
  expect(released.map(hopInLink)).toEqual(released)
})

it('opens a stop by the number that its subject had in release 0.3', () => {
  expect([...'12345678'].map(hopInLink).join(' ')).toBe('tunnel arp fdb mtu router lease etcd summary')
  for (const value of [null, '0', '9', '1.5', '1e99', 'constructor']) expect(hopInLink(value)).toBe('pods')
})

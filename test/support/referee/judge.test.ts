// The judge of the map accepts true ways, and refuses each kind of untrue one.
import { describe, expect, test } from 'vitest'
import { isDefinite, type JudgedStop, type JudgedWay, untruthIn } from './judge.ts'
import type { Observation } from './probe.ts'

/** From pod1.1 to pod2.1 through VXLAN in userspace: each stop, and what tcpdump sees there. */
const PATH: readonly (readonly [JudgedStop, ...sightings: string[]])[] = [
  [{ place: 'pod', host: 'host1', pod: 'pod1.1', device: 'eth0' }, 'pod1.1 eth0'],
  [{ place: 'veth', host: 'host1', pod: 'pod1.1', device: 'pod1.1' }, 'host1 pod1.1'],
  [{ place: 'bridge', host: 'host1', pod: null, device: 'cni0' }, 'host1 cni0'],
  [{ place: 'route', host: 'host1', pod: null, device: null }],
  [{ place: 'tunnel', host: 'host1', pod: null, device: 'flannel.1' }, 'host1 flannel.1'],
  [{ place: 'engine', host: 'host1', pod: null, device: null }],
  [{ place: 'nic', host: 'host1', pod: null, device: 'eth0' }, 'host1 eth0'],
  [{ place: 'underlay', host: 'link', pod: null, device: null }, 'switch host1', 'switch host2'],
  [{ place: 'nic', host: 'host2', pod: null, device: 'eth0' }, 'host2 eth0'],
  [{ place: 'engine', host: 'host2', pod: null, device: null }],
  [{ place: 'tunnel', host: 'host2', pod: null, device: 'flannel.1' }, 'host2 flannel.1'],
  [{ place: 'route', host: 'host2', pod: null, device: null }],
  [{ place: 'bridge', host: 'host2', pod: null, device: 'cni0' }, 'host2 cni0'],
  [{ place: 'veth', host: 'host2', pod: 'pod2.1', device: 'pod2.1' }, 'host2 pod2.1'],
  [{ place: 'pod', host: 'host2', pod: 'pod2.1', device: 'eth0' }, 'pod2.1 eth0'],
]

/** `last`: `host2 nic`. */
function pathTo(last: string): typeof PATH {
  return PATH.slice(0, PATH.findIndex(([{ host, place }]) => `${host} ${place}` === last) + 1)
}

function wayTo(last: string, end: JudgedWay['end']): JudgedWay {
  return { leg: 'request', end, stops: pathTo(last).map(([stop]) => stop) }
}

function seenUpTo(last: string, receiver: string | null = null): Observation {
  const points = pathTo(last).flatMap(([, ...sightings]) => sightings.map((sighting) => sighting.split(' ')))
  return {
    sightings: points.map(([member = '', device = '']) => ({ member, device, leg: 'request', text: '' })),
    receivers: { request: receiver, reply: null },
  }
}

describe('a packet that was last seen on the eth0 of host2', () => {
  const observation = seenUpTo('host2 nic')

  test.each([
    ['host2 nic', 'dropped', null],
    ['host2 engine', 'dropped', null],
    ['host1 route', 'out-of-sight', null],
    ['host2 pod', 'delivered', 'the request was not seen at host2 tunnel'],
    ['host2 route', 'dropped', 'the request was not seen at host2 tunnel'],
    ['host2 tunnel', 'dropped', 'the request was not seen at host2 tunnel'],
    ['host2 route', 'out-of-sight', 'the request was not seen at host2 tunnel'],
    ['link underlay', 'dropped', 'the request was last seen at host2 nic'],
    ['host1 route', 'dropped', 'the request was last seen at host2 nic'],
  ] as const)('a way that ends at %s as %s: %s', (last, end, untruth) => {
    expect(untruthIn(wayTo(last, end), observation)).toBe(untruth)
  })
})

test('a drop may stand at a device that the packet does not reach, but not in another namespace', () => {
  const failsToReach = (last: string): JudgedWay => {
    const { stops, ...way } = wayTo(last, 'dropped')
    return { ...way, stops: stops.with(-1, { ...stops.at(-1)!, device: null }) }
  }
  expect(untruthIn(failsToReach('host1 nic'), seenUpTo('host1 tunnel'))).toBeNull()
  expect(untruthIn(failsToReach('host2 nic'), seenUpTo('link underlay'))).toMatch(/last seen at switch/)
  expect(untruthIn(wayTo('link underlay', 'dropped'), seenUpTo('host1 nic'))).toMatch(/last seen at host1 nic/)
})

test('in a pod the kernel decides between arrival and drop', () => {
  expect(untruthIn(wayTo('host2 pod', 'delivered'), seenUpTo('host2 pod', 'pod2.1'))).toBeNull()
  expect(untruthIn(wayTo('host2 pod', 'dropped'), seenUpTo('host2 pod'))).toBeNull()
  expect(untruthIn(wayTo('host2 pod', 'delivered'), seenUpTo('host2 pod'))).toBe('pod2.1 did not receive the request')
  expect(untruthIn(wayTo('host2 pod', 'dropped'), seenUpTo('host2 pod', 'pod2.1'))).toBe('pod2.1 received the request')
})

test('the sightings of a request do not vouch for a reply', () => {
  const reply = { ...wayTo('host1 route', 'dropped'), leg: 'reply' } as const
  expect(untruthIn(reply, seenUpTo('host1 route'))).toBe('the reply was not seen at pod1.1 pod')
})

test('an exchange has a definite end only with a drop, or with a reply that arrives', () => {
  const request = wayTo('host2 pod', 'delivered')
  expect(isDefinite([wayTo('host1 route', 'dropped')])).toBe(true)
  expect(isDefinite([request, { ...request, leg: 'reply' }])).toBe(true)
  expect(isDefinite([request])).toBe(false)
  expect(isDefinite([request, { ...request, leg: 'reply', end: 'out-of-sight' }])).toBe(false)
})

// When the daemon asks the firewall's service for an update.
import { expect, test } from 'vitest'
import { type FirewallHost, FirewallRequests } from '../../../../src/daemon/observe/firewall-requests.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { peer, status } from '../../../support/commands/doctor-facts.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const HOST: FirewallHost = {
  firewall: 'ufw',
  devices: ['eth0'],
  engine: undefined,
  memberUrls: ['https://192.0.2.1:2479'],
}

function daemonWith(first: FirewallHost | null = HOST) {
  const clock = new VirtualClock()
  const state = { host: first, isWritable: true, requests: 0 }
  const request = () => state.isWritable && ++state.requests > 0
  const requests = new FirewallRequests(clock, () => state.host, request)
  /** Returns whether this status causes a request. */
  const asks = (more: Partial<DaemonStatus> = {}) => {
    const before = state.requests
    requests.note(status(more))
    return state.requests > before
  }
  return { clock, state, asks }
}

test('the first status with a node asks, and traffic does not', () => {
  const { asks } = daemonWith()
  expect([asks({ node: null }), asks(), asks(), asks({ counters: { packets: 1 } })]).toEqual([
    false,
    true,
    false,
    false,
  ])
})

test.each<[string, Partial<DaemonStatus>, Partial<FirewallHost>]>([
  ['a peer', { peers: [peer(7)] }, {}],
  ['the port of the tunnel', { node: { ...status().node!, port: 4789 } }, {}],
  ['the contact to the store', { store: { ...status().store, reachable: false } }, {}],
  ['a bridge', {}, { devices: ['eth0', 'docker0'] }],
  ['the engine', {}, { engine: 'Docker' }],
  ['the members', {}, { memberUrls: [] }],
  ['the firewall', {}, { firewall: 'firewalld' }],
])('a change of %s asks once', (_, ofStatus, ofHost) => {
  const { asks, state } = daemonWith()
  asks()
  state.host = { ...HOST, ...ofHost }
  expect([asks(ofStatus), asks(ofStatus)]).toEqual([true, false])
})

test.each([
  ['192.0.2.1', 60],
  ['[2001:db8::1]', 60],
  ['store.example', 10],
])('with a member at %s, the rules are checked every %i minutes', async (member, minutes) => {
  const { asks, clock } = daemonWith({ ...HOST, memberUrls: [`https://${member}:2479`] })
  asks()
  await clock.advance(minutes * 60_000 - 1)
  expect(asks()).toBe(false)
  await clock.advance(1)
  expect([asks(), asks()]).toEqual([true, false])
})

test('a firewall of the operator causes no request, except the one that ends the service', () => {
  const { asks, state } = daemonWith(null)
  expect(asks()).toBe(false)
  state.host = HOST
  expect(asks()).toBe(true)
  state.host = null
  expect([asks(), asks({ peers: [peer(7)] })]).toEqual([true, false])
})

test('a request that cannot be written is repeated', () => {
  const { asks, state } = daemonWith()
  state.isWritable = false
  asks()
  state.isWritable = true
  expect(asks()).toBe(true)
})

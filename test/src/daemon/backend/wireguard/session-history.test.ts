// The state of a peer, by the counters that WireGuard has in each situation.
import { expect, test } from 'vitest'
import { SessionHistory } from '../../../../../src/daemon/backend/wireguard/session-history.ts'
import { devicePeer } from '../../../../support/host/wireguard-leases.ts'

const WALL_MS = 1_800_000_000_000
const timeAt = (second: number) => ({ bootMs: second * 1000, wallMs: WALL_MS + second * 1000 })

/** The bytes of one second, and whether a handshake was completed in it. */
type Second = { readonly sent?: number; readonly received?: number; readonly handshake?: boolean }

/** Returns the states of `seconds` seconds, without repetitions. The first read finds a handshake of that age. */
function statesOf(seconds: number, traffic: (second: number) => Second, age: number | null = 0, keepaliveSeconds = 0) {
  const handshakeWallMs = age === null ? 0 : WALL_MS - age * 1000
  const history = new SessionHistory(devicePeer(2, { handshakeWallMs, keepaliveSeconds }), timeAt(0))
  const states = [history.state]
  for (let second = 1; second <= seconds; second++) {
    const { sent = 0, received = 0, handshake = false } = traffic(second)
    const { peer } = history
    const now = timeAt(second)
    const counters = { sentBytes: peer.sentBytes + sent, receivedBytes: peer.receivedBytes + received }
    history.update({ ...peer, ...counters, handshakeWallMs: handshake ? now.wallMs : peer.handshakeWallMs }, now)
    if (history.state !== states.at(-1)) states.push(history.state)
  }
  return states
}

const initiations = (second: number) => (second % 5 === 0 ? 148 : 0)

test('a peer is active after its handshake, and idle without traffic', () => {
  const traffic = (second: number) => (second === 1 ? { sent: 180, received: 92, handshake: true } : {})
  expect(statesOf(300, traffic, null)).toEqual(['sending', 'active', 'idle'])
})

test('the old handshake that a restarted daemon finds proves nothing', () => {
  expect(statesOf(5, () => ({}), 100)).toEqual(['idle'])
})

test('a peer with another PSK has never answered, although its messages arrive', () => {
  const traffic = (second: number) => ({ sent: initiations(second), received: second % 5 === 0 ? 92 : 0 })
  expect(statesOf(60, traffic, null)).toEqual(['sending', 'never-answered'])
})

test("a flow in one direction is answered by WireGuard's keepalives", () => {
  expect(statesOf(110, (second) => ({ sent: 5000, received: second % 10 === 0 ? 32 : 0 }))).toEqual(['active'])
})

test('a peer that stops answering is silent until its next handshake', () => {
  const traffic = (second: number) => ({ sent: 128, handshake: second === 40 })
  expect(statesOf(45, traffic)).toEqual(['active', 'no-answer', 'active'])
})

test('a peer is silent once its session has expired, although this host has refused every message to it', () => {
  expect(statesOf(220, () => ({}), 0, 25)).toEqual(['active', 'idle', 'no-answer'])
})

test('a session that the next keepalive renews is no fault', () => {
  const traffic = (second: number) => (second === 204 ? { sent: 180, received: 92, handshake: true } : {})
  expect(statesOf(240, traffic, 0, 25)).toEqual(['active', 'idle', 'active'])
})

test('the initiations of a peer that receives nothing are not answers', () => {
  expect(statesOf(60, (second) => ({ sent: 128, received: initiations(second) }))).toEqual(['active', 'no-answer'])
})

test.each([
  ['keepalives', (second) => (second % 25 === 22 ? 32 : 0)],
  ['keepalives that arrive with an initiation', (second) => (second % 25 === 20 ? 32 : 0)],
  ['data', (second) => (second % 5 === 2 && second > 20 ? 128 : 0)],
])('the %s of a silent peer that keeps initiating are not answers', (_, more) => {
  const traffic = (second: number) => ({ sent: 128, received: initiations(second) + more(second) })
  expect(statesOf(110, traffic)).toEqual(['active', 'no-answer'])
})

test('a silent peer that has stopped initiating answers in the old session', () => {
  const traffic = (second: number) => ({ sent: 128, received: second < 30 ? initiations(second) : 128 })
  expect(statesOf(40, traffic)).toEqual(['active', 'no-answer', 'active'])
})

test.each([1, 25])('keepalives every %i s need no answer', (interval) => {
  const traffic = (second: number) => ({ sent: second % interval === 0 ? 32 : 0 })
  expect(statesOf(110, traffic, 0, interval)).toEqual(['active', 'idle'])
})

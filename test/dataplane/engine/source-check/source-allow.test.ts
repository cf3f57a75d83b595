// Sources outside the leases that a node may forward, and the list of rejected sources.
import { describe, expect, it } from 'vitest'
import { MAX_REJECTED_SOURCES } from '../../../../dataplane/engine/source-check/rejected-sources.ts'
import type { EngineSettings } from '../../../../dataplane/settings.ts'
import { parseIpv6Prefix, parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { receiveDatagrams } from '../../../support/engine/arrival.ts'
import { enginePair, NODE_A, UNKNOWN_SOURCE } from '../../../support/engine/engine-pair.ts'
import { type IpOptions, icmpEcho, ip } from '../../../support/engine/packets.ts'
import { vxlanFrame } from '../../../support/wire/vxlan-frame.ts'

const from = (options: IpOptions = {}) => vxlanFrame(icmpEcho(options))
const sourceAllow = [parsePrefix('10.8.0.0/16')!, parsePrefix('203.0.113.7/32')!, parseIpv6Prefix('fd00:8::/64')!]

function passes(datagram: Uint8Array, sender = NODE_A.underlay, settings: Partial<EngineSettings> = {}): boolean {
  return receiveDatagrams([datagram], { from: sender }, { settings: { sourceAllow, ...settings } }).written.length === 1
}

describe('an allowed source', () => {
  it.each(['10.8.0.0', '10.8.255.255', '203.0.113.7'])('%s is accepted from every peer', (source) => {
    expect(passes(from({ source }))).toBe(true)
  })

  it.each(['10.7.255.255', '10.9.0.0', '203.0.113.6', '203.0.113.8'])('%s is outside and is refused', (source) => {
    expect(passes(from({ source }))).toBe(false)
  })

  it('is refused from an unknown source, and for other subnets than our own', () => {
    expect(passes(from({ source: '10.8.1.1' }), UNKNOWN_SOURCE)).toBe(false)
    expect(passes(from({ source: '10.8.1.1', destination: '10.244.3.1' }))).toBe(false)
  })

  it('does not restrict the sources of the leases', () => {
    expect(passes(from())).toBe(true)
    expect(passes(from(), UNKNOWN_SOURCE)).toBe(false)
    expect(passes(from({ source: '10.244.3.4' }))).toBe(false)
  })

  it('is checked packet by packet: one that passed allows no other', () => {
    const frames = ['10.8.1.1', '10.9.1.1', '10.8.1.1'].map((source) => from({ source }))
    const { written, b } = receiveDatagrams(frames, {}, { settings: { sourceAllow } })
    expect(written).toHaveLength(2)
    expect(b.counters.dropped('inbound', 'inner-source-spoofed').packets).toBe(1)
  })
})

describe('rejected sources', () => {
  function node(nowMs = () => 0) {
    const { b } = enginePair({ nowMs })
    const receive = (datagram: Uint8Array, sender = NODE_A.underlay) => {
      b.socket.deliver(datagram, ip(sender))
      b.receive()
    }
    return { rejectedSources: b.engine.rejectedSources, receive }
  }

  it('are listed with both addresses, reason, count and time', () => {
    let now = 1000
    const { rejectedSources, receive } = node(() => now)
    receive(from(), UNKNOWN_SOURCE)
    receive(from({ source: '10.244.3.4' }))
    receive(from({ destination: '10.244.3.4' }))
    now = 5000
    receive(from(), UNKNOWN_SOURCE)
    now = 7000
    const own = ip('10.244.1.2')
    const spoofed = ip('10.244.3.4')
    const unknownSource = ip(UNKNOWN_SOURCE)
    const peer = ip(NODE_A.underlay)
    expect(rejectedSources.take(1_000_000)).toEqual([
      { outerSource: unknownSource, innerSource: own, reason: 'unknown-peer', packets: 2, lastSeenMs: 998_000 },
      { outerSource: peer, innerSource: spoofed, reason: 'inner-source-spoofed', packets: 1, lastSeenMs: 994_000 },
      { outerSource: peer, innerSource: own, reason: 'inner-destination-foreign', packets: 1, lastSeenMs: 994_000 },
    ])
  })

  it('are reported once', () => {
    const { rejectedSources, receive } = node()
    expect(rejectedSources.isEmpty).toBe(true)
    receive(from(), UNKNOWN_SOURCE)
    expect(rejectedSources.isEmpty).toBe(false)
    expect(rejectedSources.take(0)).toHaveLength(1)
    expect(rejectedSources.isEmpty).toBe(true)
    expect(rejectedSources.take(0)).toEqual([])
  })

  it('are limited to the latest ones', () => {
    let now = 0
    const { rejectedSources, receive } = node(() => now)
    for (let n = 0; n < MAX_REJECTED_SOURCES + 8; n++) {
      now = n
      receive(from({ source: `10.99.0.${n}` }))
    }
    const kept = rejectedSources.take(0).map(({ innerSource }) => Number(innerSource) & 0xff)
    expect(kept.sort((a, b) => a - b)).toEqual(Array.from({ length: MAX_REJECTED_SOURCES }, (_, n) => n + 8))
  })

  it('do not include packets that passed, nor those with a foreign tunnel header', () => {
    const { rejectedSources, receive } = node()
    receive(from())
    receive(vxlanFrame(icmpEcho(), { vni: 7 }), UNKNOWN_SOURCE)
    expect(rejectedSources.isEmpty).toBe(true)
  })
})

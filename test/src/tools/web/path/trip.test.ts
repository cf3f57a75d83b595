// Trips and their tables. test/src/learn/simulation/forwarding.slow.test.ts has the stops of simulated packets.
import { describe, expect, it } from 'vitest'
import { tripIn } from '../../../../../src/learn/simulation/sample-trip.ts'
import type { Action, Send, Setup } from '../../../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../../../src/learn/simulation/simulation.ts'
import type { Trip } from '../../../../../src/tools/web/path/trip.ts'
import { withFewerRows } from '../../../../../src/tools/web/server/host-network.ts'
import { recordedHeaders } from '../../../../../src/tools/why/hops/headers.ts'

const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
const VXLAN: Setup = { hosts: 3, encapsulation: 'vxlan' }
const KERNEL: Setup = { ...VXLAN, kernel: ['host1', 'host2', 'host3'] }
const host = 'host2'

const simulation = new Simulation({ setup: VXLAN, seed: 1, actions: [] })

function tripAfter(setup: Setup, ...actions: Action[]): Trip {
  simulation.load({ setup, seed: 1, actions })
  return simulation.lastTrip!
}

describe('a recorded packet', () => {
  it('keeps the tables of its time in the playground', () => {
    expect(tripAfter(VXLAN, PING, { kind: 'expire-lease', host })).toEqual(tripAfter(VXLAN, PING))
  })

  it('may end at any byte', () => {
    const { bytes, length } = tripAfter(VXLAN, { ...PING, protocol: 'tcp' }).ways[0]!.journey!.traces[0].inner!
    for (let end = 0; end <= length; end++) {
      const headers = recordedHeaders({ bytes: bytes.subarray(0, end), length })
      expect(headers.reduce((sum, header) => sum + header.bytes, 0)).toBe(length)
    }
  })
})

it('a long table keeps the rows of the way', () => {
  const tables = tripIn({ ...KERNEL, hosts: 8 }, PING).network.hosts[0]!
  const { routes, neighbours, fdb } = withFewerRows(tables, ['10.244.7.2'], 0)
  expect(routes.flatMap(({ via }) => via ?? [])).toEqual(['10.244.7.0'])
  expect([neighbours.length, ...fdb.map(({ destination }) => destination)]).toEqual([1, '192.168.56.7'])
})

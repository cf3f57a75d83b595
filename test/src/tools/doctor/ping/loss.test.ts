// Partial failures of a path: what is measured, and what `ping` and `doctor` conclude.
import { describe, expect, test } from 'vitest'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import { silentHosts } from '../../../../../src/tools/doctor/diagnosis.ts'
import { diagnosePing } from '../../../../../src/tools/doctor/ping/diagnosis.ts'
import { measureLoss } from '../../../../../src/tools/doctor/ping/loss.ts'
import type { Probes } from '../../../../../src/tools/doctor/ping/network.ts'
import { HOST_GW, LOCAL, probesOf, stepOf, stepsTo, surveyed } from '../../../../support/commands/described-network.ts'
import { peer, withPeers } from '../../../../support/commands/doctor-facts.ts'

/** Decides by its running number whether a probe gets a response. */
type Pattern = (index: number) => boolean
const ALL: Pattern = () => true
const NONE: Pattern = () => false
const HALF: Pattern = (index) => index % 2 === 1
/** Loses whole short series. */
const BURSTS: Pattern = (index) => index % 16 >= 12

const VTEP = '10.244.2.0'
const facts = withPeers(peer(2))

function lossy(connections: Pattern, pings: Pattern, limitBytes = 1450): Probes {
  const healthy = probesOf({ answers: ['192.0.2.2', VTEP, '10.244.2.1'], limits: { [VTEP]: limitBytes } })
  const sent = { connections: 0, pings: 0 }
  return {
    ...healthy,
    connect: async (_, { count }) => Array.from({ length: count }, () => connections(sent.connections++)),
    echo: async (address, options) => {
      const result = await healthy.echo(address, options)
      const received = Array.from({ length: result.received }).filter(() => pings(sent.pings++)).length
      return { ...result, received, averageMs: received > 0 ? 1 : null }
    },
  }
}

test.each<[string, Pattern, Pattern, string | undefined]>([
  ['a healthy path', ALL, ALL, undefined],
  ['a dead path', NONE, NONE, undefined],
  ['a firewall that drops TCP', NONE, ALL, undefined],
  ['a rate limit for SYNs', (index) => index % 48 < 5, ALL, undefined],
  ['no TCP, and a rate limit for pings', NONE, (index) => index < 5, undefined],
  ['one late response', (index) => index !== 7, ALL, undefined],
  ['slight loss that spares the pings by chance', (index) => index % 48 !== 7, ALL, 'random'],
  ['loss behind a firewall that drops TCP', NONE, HALF, 'pings'],
  ['a peer that ignores pings', ALL, NONE, 'icmp-filtered'],
])('classifies %s', async (_, connections, pings, kind) => {
  const loss = await measureLoss(VTEP, pings !== NONE, lossy(connections, pings))
  expect(loss?.kind).toBe(kind)
})

describe.each([
  ['a tunnel', LOCAL],
  ['a direct route', HOST_GW],
])('along %s', (_, local) => {
  test.each([
    ['heavy loss', BURSTS, BURSTS, /^75 % of the probes to \S+ are lost \(72 of 96\)/],
    ['failing flows, with that of the pings', HALF, NONE, /^50 % of the connections to \S+ fail/],
    ['failing flows, without that of the pings', HALF, ALL, /^50 % of the connections to \S+ fail/],
  ])('ping and doctor report %s, and no other cause', async (_, connections, pings, sentence) => {
    const probes = lossy(connections, pings)
    const steps = await stepsTo('192.0.2.2', facts.view, local, probes)
    expect(diagnosePing('host2', 'peer', steps).sentence).toMatch(sentence)

    const plain = await surveyed(facts, local, probes)
    const withMatrix = await surveyed(facts, local, probes, '--peers')
    for (const probed of [plain, withMatrix]) {
      const problems = examine(probed).filter(({ severity }) => severity === 'error' || severity === 'warning')
      expect(problems).toMatchObject([{ check: 'packet-loss', message: expect.stringMatching(sentence) }])
      expect(silentHosts(probed)).toEqual([])
    }
  })
})

test('loss does not hide an MTU black hole', async () => {
  const steps = await stepsTo('192.0.2.2', facts.view, LOCAL, lossy(BURSTS, BURSTS, 1350))
  expect(stepOf(steps, 'sizes').text).toMatch(/^1350 passes, 1351 to 1450 are lost/)
})

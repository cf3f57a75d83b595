// `doctor` finds what `ping` finds, over a network that is only described.

import { expect, test } from 'vitest'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import type { Probes } from '../../../../../src/tools/doctor/ping/network.ts'
import {
  HOST_GW,
  LOCAL,
  type Network,
  probesOf,
  stepOf,
  stepsTo,
  surveyed,
  WITH_DF,
} from '../../../../support/commands/described-network.ts'
import { findingsOf, peer, withPeers } from '../../../../support/commands/doctor-facts.ts'

const ALL = [2, 3].flatMap((number) => [`192.0.2.${number}`, `10.244.${number}.0`, `10.244.${number}.1`])
const limitsOf = (underlay: number) =>
  Object.fromEntries(
    [2, 3].flatMap((number) => [
      [`192.0.2.${number}`, underlay],
      [`10.244.${number}.0`, 1450],
    ]),
  )

async function found(network: Network, local = WITH_DF, facts = withPeers(peer(2), peer(3))) {
  const probes = probesOf({ limits: limitsOf(1500), ...network })
  return findingsOf('peer-steps', await surveyed(facts, local, probes, '--peers'))
}

const finding = (severity: string, message: RegExp) => [{ severity, message: expect.stringMatching(message) }]

test.each<[string, Network, unknown[]]>([
  ['healthy peers', { answers: ALL }, []],
  ['silent peers, which the matrix reports', { answers: [] }, []],
  ['a rule that another check reports', { answers: ALL, rules: ['-A FORWARD -j DROP'] }, []],
  ['lost packets', { answers: ALL, received: 2 }, finding('warning', /2 of 3 answered; the same for 192\.0\.2\.3$/)],
  ['an underlay that fragments', { answers: ALL, limits: limitsOf(1400) }, finding('warning', /passes 1400 of 1500/)],
])('%s', async (_, network, expected) => {
  expect(await found(network)).toMatchObject(expected)
})

test('a route on which only the host answers, and not its pod side', async () => {
  const network = { answers: ALL.filter((address) => address !== '10.244.3.1') }
  expect(await found(network, HOST_GW)).toMatchObject(finding('error', /^192\.0\.2\.3 .* step pod-side/))
})

test('the lease of a peer is past its estimated expiry: a fault only while the store is unreachable', async () => {
  const facts = withPeers(peer(2, { expiresAt: '2026-03-01T11:00:00.000Z' }))
  expect(await found({ answers: ALL }, WITH_DF, facts)).toEqual([])
  const status = { ...facts.view.status!, store: { ...facts.view.status!.store, reachable: false } }
  const cutOff = { ...facts, view: { ...facts.view, status } }
  expect(await found({ answers: ALL }, WITH_DF, cutOff)).toMatchObject(finding('error', /expired 1h ago/))
})

async function problemsWith(probes: Probes, flag?: '--peers', facts = withPeers(peer(2), peer(3))) {
  const findings = examine(await surveyed(facts, LOCAL, probes, flag))
  return findings.filter(
    ({ severity, isAlwaysShown }) => isAlwaysShown || severity === 'error' || severity === 'warning',
  )
}

test.each<[string, Network, unknown[]]>([
  ['healthy peers', { answers: ALL }, []],
  ['late replies', { answers: ALL, late: 3 }, []],
  ['peers without a bridge', { answers: ALL.filter((address) => !address.endsWith('.1')) }, []],
  ['a closed port', { answers: ['192.0.2.2', '192.0.2.3'] }, finding('warning', /but not through the tunnel/)],
  [
    'no daemon',
    { answers: ['192.0.2.2', '192.0.2.3'], refused: true },
    finding('warning', /is refused: a firewall rejects it, or no program listens/),
  ],
  ['an MTU black hole', { answers: ALL, limits: { '10.244.3.0': 1350 } }, finding('error', /up to 1350 bytes/)],
  ['an underlay that fragments', { answers: ALL, limits: limitsOf(1400) }, finding('note', /passes 1400 of 1500/)],
])('plain doctor with %s', async (_, network, expected) => {
  expect(await problemsWith(probesOf(network))).toMatchObject(expected)
})

test('plain doctor tries each of 16 peers, and says when it leaves out more', async () => {
  const numbers = Array.from({ length: 16 }, (_, index) => index + 2)
  const answers = numbers.flatMap((number) => [`192.0.2.${number}`, `10.244.${number}.0`]).slice(0, -1)
  const peers = numbers.map((number) => peer(number))
  expect(await problemsWith(probesOf({ answers }), undefined, withPeers(...peers))).toMatchObject(
    finding('warning', /^192.0.2.17 /),
  )

  const probes = probesOf({ answers })
  const facts = await surveyed(withPeers(peer(18, { state: 'no-answer' }), ...peers), LOCAL, probes)
  expect(findingsOf('packet-loss', facts)).toMatchObject([{ message: 'only 16 of 17 peers were probed' }])
  expect(probes.echoes.map(({ address }) => address)).not.toContain('10.244.18.0')
})

test('a peer that does not forward fails ping and doctor --peers, and is a warning of plain doctor', async () => {
  const probes = probesOf({ answers: ALL, forwarding: { result: 'blocked', text: 'it drops them' } })
  const remedy = { list: [{ command: 'flannelette doctor', host: '192.0.2.2' }] }
  expect(await problemsWith(probes)).toMatchObject([{ check: 'peer-forwarding', severity: 'warning', remedy }])
  expect(await problemsWith(probes, '--peers')).toMatchObject([{ check: 'peer-forwarding', severity: 'error' }])
  const steps = await stepsTo('192.0.2.2', withPeers(peer(2)).view, LOCAL, probes)
  expect(stepOf(steps, 'pod-side')).toMatchObject({ verdict: 'bad', next: remedy })
})

test.each([2, 3, 4, 5, 6])('a peer that ignores all pings after the first %i has no fault', async (burst) => {
  const healthy = probesOf({ answers: ALL })
  const silent = probesOf({ answers: [] })
  const echo: Probes['echo'] = (...given) => (healthy.echoes.length < burst ? healthy : silent).echo(...given)
  const shown = await problemsWith({ ...healthy, echo }, undefined, withPeers(peer(2)))
  expect(shown.filter(({ severity }) => severity !== 'note')).toEqual([])
})

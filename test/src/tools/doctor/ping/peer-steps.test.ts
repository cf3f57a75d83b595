// `doctor --peers` finds what `ping` finds, over a network that is only described.
import { expect, test } from 'vitest'
import { askPeers } from '../../../../../src/tools/doctor/ping/peer-matrix.ts'
import { askPeerSteps } from '../../../../../src/tools/doctor/ping/peer-steps.ts'
import { HOST_GW, type Network, probesOf, WITH_DF } from '../../../../support/commands/described-network.ts'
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
  const peerMatrix = { rows: await askPeers(facts.view, local, probes), local }
  return findingsOf('peer-steps', { ...facts, peerSteps: await askPeerSteps(facts.view, peerMatrix, probes) })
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

// A peer that answers a probe is not silent, whatever the daemon has concluded from earlier packets.
import { expect, test } from 'vitest'
import type { EchoOptions } from '../../../../src/host/echo.ts'
import { PeerWatch } from '../../../../src/model/status/peer-watch.ts'
import { examine } from '../../../../src/tools/doctor/checks/all.ts'
import type { Facts } from '../../../../src/tools/doctor/facts.ts'
import { LOCAL, probesOf, stepsTo, surveyed, TWO_TUNNELS } from '../../../support/commands/described-network.ts'
import { peer, withPeers } from '../../../support/commands/doctor-facts.ts'

const HOST = '192.0.2.2'
const VTEP = '10.244.2.0'
/** Returns the severities of the check `silence` in plain doctor, and with `--peers`. */
async function silenceWith(answers: readonly string[], facts: Facts, local = LOCAL) {
  const probes = probesOf({ answers })
  const plain = await surveyed(facts, local, probes)
  const all = await surveyed(facts, local, probes, '--peers')
  return [plain, all].map((probed) => examine(probed).find(({ check }) => check === 'silence')?.severity)
}

test.each([
  ['is no-answer', peer(2, { state: 'no-answer' })],
  ['has never answered', peer(2, { state: 'never-answered' })],
])('a peer that %s is silent only if it ignores the probes through the tunnel', async (_, silent) => {
  expect(await silenceWith([HOST, VTEP], withPeers(silent))).toEqual(['ok', 'ok'])
  // With --peers the error of the matrix explains the silence.
  expect(await silenceWith([HOST], withPeers(silent))).toEqual(['warning', 'note'])
})

test('a peer with two tunnels stays silent while one of them is', async () => {
  const facts = withPeers(peer(2, { state: 'no-answer', ipv6Subnet: 'fd00:10:244:2::/64', publicIpv6: '2001:db8::2' }))
  expect(await silenceWith([HOST, VTEP], facts, TWO_TUNNELS)).toEqual(['warning', 'note'])
  expect(await silenceWith([HOST, VTEP, 'fd00:10:244:2::'], facts, TWO_TUNNELS)).toEqual(['ok', 'ok'])
})

test('the search for the bridge of a peer without pods does not make the daemon call that peer silent', async () => {
  const watch = new PeerWatch()
  const traffic = {
    sentPackets: 0,
    sentBytes: 0,
    lastSentMs: 0,
    receivedPackets: 0,
    receivedBytes: 0,
    lastReceivedMs: 0,
    answers: 0,
  }
  const stateAt = (nowMs: number) =>
    watch.update({ publicAddress: 2, overlayAddress: 2, isUsed: true, traffic: { ...traffic } }, nowMs)
  const probes = probesOf({ answers: [HOST, VTEP] })
  const echo = async (address: string, options: EchoOptions) => {
    const result = await probes.echo(address, options)
    if (address === HOST) return result
    traffic.sentPackets += result.sent
    traffic.receivedPackets += result.received
    traffic.answers += result.received
    stateAt(0)
    return result
  }
  await stepsTo(HOST, withPeers(peer(2)).view, LOCAL, { ...probes, echo })
  expect(stateAt(15_000)).toBe('active')
})

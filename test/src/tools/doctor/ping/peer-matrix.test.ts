// The same questions to every peer, over a network that is only described: what their answers mean.
import { expect, test } from 'vitest'
import { HOST_GW, type Network, probesOf, surveyed, WITH_DF } from '../../../../support/commands/described-network.ts'
import { findingsOf, peer, withIpv6, withPeers } from '../../../../support/commands/doctor-facts.ts'

const ALL = ['192.0.2.2', '10.244.2.0', '10.244.2.1']
const SMALL = { answers: ALL, limits: { '10.244.2.0': 1400 } }
const judged = async (network: Network) => {
  const facts = withPeers(peer(2))
  return findingsOf('peer-matrix', await surveyed(facts, WITH_DF, probesOf(network), '--peers'))
}

test.each([
  ['all well', { answers: ALL }, null, /./],
  ['dead', { answers: [] }, 'error', /answers neither/],
  [
    'no daemon',
    { answers: ALL.slice(0, 1), refused: true },
    'error',
    /is refused: a firewall rejects it, or no program listens/,
  ],
  ['blocked', { answers: ALL.slice(0, 1) }, 'error', /but not through the tunnel/],
  ['a hole', SMALL, 'error', /up to 1400 bytes, .* 1401 to 1450 bytes are lost: there is an MTU black hole/],
  [
    'a reported limit',
    { ...SMALL, reportsLimit: true },
    'note',
    /up to 1400 of 1450 bytes; pods learn the limit by ICMP/,
  ],
  ['ICMP blocked', { answers: ALL.slice(1) }, 'note', /does not answer ICMP/],
] as const)('%s', async (_, network, severity, message) => {
  const findings = await judged(network)
  if (severity === null) expect(findings).toEqual([])
  else expect(findings).toMatchObject([{ check: 'peer-matrix', severity, message: expect.stringMatching(message) }])
})

test('finds a direct peer whose IPv6 path is dead', async () => {
  const facts = withIpv6()
  const local = { ...HOST_GW, carriesIpv6: true }
  const probed = await surveyed(
    facts,
    local,
    probesOf({ answers: ['192.0.2.2', '192.0.2.3', '2001:db8::3'] }),
    '--peers',
  )
  expect(findingsOf('peer-matrix', probed)).toMatchObject([
    { severity: 'error', message: '2001:db8::2 (fd00:10:244:2::/64) does not answer on its direct route' },
  ])
})

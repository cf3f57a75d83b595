// Which probes overrule a finding that follows from the rules alone.
import { expect, test } from 'vitest'
import type { ConnectionRow } from '../../../../src/tools/doctor/probes/connection-row.ts'
import { LOCAL, probesOf, surveyed } from '../../../support/commands/described-network.ts'
import { briefSurvey, findingsOf, healthy, iptables, peerRow } from '../../../support/commands/doctor-facts.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'

test.each([
  ['-A INPUT -i eth0 -j DROP', {}, 'note'],
  ['-A INPUT -i eth0 -j DROP', { vtepMs: null }, 'error'],
  ['-A INPUT -i eth0 -j DROP', { loss: { kind: 'per-flow', sent: 100, lost: 50 } }, 'error'],
  ['-A INPUT -s 192.0.2.3/32 -j DROP', {}, 'error'],
  ['-A INPUT -m conntrack --ctstate NEW -j DROP', {}, 'error'],
  ['-A INPUT -p udp -m udp --sport 50000:65535 -j DROP', {}, 'error'],
] as const)('%s and a probe of the tunnel with %j: %s', (rule, probe, severity) => {
  const findings = findingsOf('firewall-port', healthy({ ...iptables(rule), survey: briefSurvey(peerRow(2, probe)) }))
  expect(findings).toMatchObject([{ severity }])
  expect(findings[0]).not.toHaveProperty('prediction')
})

const TO_PEER: ConnectionRow = {
  path: 'peer',
  bridge: 'cni0',
  from: 'pod',
  to: 'peer',
  source: '10.244.1.2',
  destination: '10.244.2.0',
  result: 'works',
  reason: null,
}

const UNDECIDED = '-m conntrack --ctorigdst 10.96.0.0/12 -j DROP'

test.each([
  [`-A FORWARD ${UNDECIDED}`, TO_PEER, 'note', null],
  [`-A FORWARD -p udp ${UNDECIDED}`, TO_PEER, 'warning', remedyMatching(/^Test a connection from a pod\.$/)],
  [
    `-A FORWARD ${UNDECIDED}`,
    {
      ...TO_PEER,
      result: 'fails',
      reason: 'no response',
      fault: { severity: 'warning', isCauseKnown: false, remedy: '' },
    },
    'warning',
    remedyMatching('-j ACCEPT'),
  ],
] as const)('the undecided rule %s is bypassed only after a probe has failed', async (rule, row, severity, remedy) => {
  const { survey } = await surveyed(healthy(), LOCAL, probesOf({ answers: ['192.0.2.2', '10.244.2.0', '10.244.2.1'] }))
  const facts = healthy({ ...iptables(rule), survey, connections: [row] })
  expect(findingsOf('forward-policy', facts)).toMatchObject([{ severity, remedy }])
})

test.each([
  ['-A FORWARD -o flannel.1 -j DROP', {}, 'note'],
  ['-A FORWARD -i flannel.1 -j DROP', {}, 'note'],
  ['-A FORWARD -o flannel.1 -j DROP', { result: 'unknown' }, 'error'],
  ['-A FORWARD -o flannel.1 -j DROP', { bridge: 'podman1' }, 'error'],
  ['-A FORWARD -o flannel.1 -p udp -j DROP', {}, 'error'],
  ['-A FORWARD -i flannel.1 -m conntrack --ctstate NEW -j DROP', {}, 'error'],
] as const)('%s and a connection of a pod with %j: %s', async (rule, row, severity) => {
  const { survey } = await surveyed(healthy(), LOCAL, probesOf({ answers: ['192.0.2.2', '10.244.2.0', '10.244.2.1'] }))
  const facts = healthy({ ...iptables(rule), survey, connections: [{ ...TO_PEER, ...row }] })
  expect(findingsOf('forward-policy', facts)).toMatchObject([{ severity }])
})

// A firewall that filters the tunnel by source port, with senders of each kind.
import { expect, test } from 'vitest'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { briefSurvey, findingsOf, iptables, peer, peerRow, withStatus } from '../../../support/commands/doctor-facts.ts'

const OURS = '61001:63999'
const KERNEL = '32768:60999'
const MACS = { userspace: 'fa:00:00:00:00:02', kernel: '0a:00:00:00:00:02' }
const SURVEYS = {
  unprobed: null,
  responding: briefSurvey(peerRow(2)),
  silent: briefSurvey(peerRow(2, { vtepMs: null })),
}

function admitsOnly(chain: string, ports: string) {
  return iptables(`-A ${chain} -p udp -m udp --sport ${ports} -j ACCEPT`, `-A ${chain} -p udp -j DROP`)
}

test.each([
  ['unprobed', 'userspace', OURS, 'ok', ''],
  ['unprobed', 'userspace', KERNEL, 'error', 'source ports 61001-63999'],
  ['unprobed', 'kernel', KERNEL, 'ok', ''],
  ['unprobed', 'kernel', OURS, 'error', 'source ports 32768-60999'],
  ['silent', 'userspace', KERNEL, 'error', 'source ports 61001-63999'],
  // The MAC misleads after a change of the dataplane.
  ['responding', 'kernel', OURS, 'ok', ''],
  ['responding', 'userspace', KERNEL, 'ok', ''],
  ['responding', 'userspace', '8472', 'ok', ''],
  ['silent', 'kernel', KERNEL, 'warning', 'source ports 61001-63999'],
  ['responding', 'userspace', '61001:62000', 'error', 'source ports 61001-63999'],
] as const)('a peer that is %s, has a %s MAC and may send from %s: %s', (survey, mac, ports, severity, text) => {
  const peers = [peer(2, { vtepMac: MACS[mac] })]
  const facts = withStatus({ peers }, { ...admitsOnly('INPUT', ports), survey: SURVEYS[survey] })
  expect(findingsOf('firewall-port', facts)).toMatchObject([{ severity, message: expect.stringContaining(text) }])
})

test.each<[Partial<DaemonStatus>, string, string]>([
  [{}, OURS, 'ok'],
  [{}, KERNEL, 'error'],
  [{ driver: 'raw', sourcePorts: { first: 32768, last: 60999 } }, KERNEL, 'ok'],
  [{ dataplane: 'kernel' }, OURS, 'error'],
  [{ dataplane: 'kernel', sourcePorts: { first: 1024, last: 65535 } }, KERNEL, 'error'],
  [{ sourcePorts: { first: 8472, last: 8472 } }, OURS, 'error'],
  [{ sourcePorts: { first: 60872, last: 60999 } }, KERNEL, 'ok'],
])('a node with %j that may send from %s: %s', (status, ports, severity) => {
  expect(findingsOf('firewall-port', withStatus(status, admitsOnly('OUTPUT', ports)))).toMatchObject([{ severity }])
})

test('a closed part in the middle of the range is found', () => {
  const facts = withStatus({}, iptables('-A INPUT -p udp -m udp --sport 40000:41000 -j DROP'))
  expect(findingsOf('firewall-port', facts)).toMatchObject([{ severity: 'error' }])
})

// The findings for connections that fail.
import { expect, test } from 'vitest'
import type { ConnectionRow } from '../../../../../src/tools/doctor/probes/connection-row.ts'
import { briefSurvey, findingsOf, healthy, peerRow, sysctl } from '../../../../support/commands/doctor-facts.ts'

const FAILED: ConnectionRow = {
  path: 'peer',
  bridge: 'cni0',
  from: 'web',
  to: 'host2',
  source: '10.244.1.2',
  destination: '10.244.2.0',
  result: 'fails',
  reason: 'there is no response',
  fault: { severity: 'error', isCauseKnown: false, remedy: 'flannelette ping host2' },
}
const connections = [FAILED, { ...FAILED, from: 'this host' }]

test('paths that fail for one unknown cause are one error', () => {
  expect(findingsOf('connections', healthy({ connections }))).toMatchObject([
    { severity: 'error', message: 'web cannot reach host2: there is no response' },
  ])
})

test('a fault that another check reports gets no second error', () => {
  const facts = healthy({ connections, ...sysctl('net/ipv4/ip_forward', '0') })
  expect(findingsOf('connections', facts)).toMatchObject([{ severity: 'note', explainedBy: 'ip-forward' }])
})

test('a peer that does not answer the host either is no error of this host', () => {
  const survey = briefSurvey(peerRow(2, { vtepMs: null }))
  expect(findingsOf('connections', healthy({ connections, survey }))).toMatchObject([{ severity: 'note' }])
})

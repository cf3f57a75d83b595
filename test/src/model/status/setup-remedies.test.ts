// On a node of `init` or `join`, remedies name the commands of such a network, and no flag or line of etcdctl that harms.
import { expect, test } from 'vitest'
import { FIRST_HOST, remedyText, stepsOf } from '../../../../src/base/remedy.ts'
import type { EtcdOptions } from '../../../../src/config/etcd-options.ts'
import { failureOf } from '../../../../src/daemon/store/etcd/failure.ts'
import { conditionStatuses } from '../../../../src/model/status/condition-status.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { findingsOf, peer, withStatus } from '../../../support/commands/doctor-facts.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'

const ENDPOINT = 'https://192.0.2.1:2479'
const ETCD: EtcdOptions = {
  endpoints: [ENDPOINT],
  prefix: '/coreos.com/network',
  keyFile: null,
  certFile: null,
  caFile: null,
  username: 'node',
  password: 'hunter2',
}

test.each([
  ['joined', 'connect EHOSTUNREACH', 'flannelette join ADDRESS'],
  ['joined', 'connect ECONNREFUSED', 'flannelette join ADDRESS'],
  ['joined', 'Hostname/IP does not match', 'flannelette join ADDRESS'],
  ['joined', 'etcdserver: authentication failed', 'flannelette token'],
  ['joined', 'etcdserver: permission denied', 'flannelette token'],
  ['joined', 'etcdserver: no leader', 'flannelette nodes'],
  ['first', 'connect ECONNREFUSED', 'systemctl status flannelette-etcd flannelette-etcd-keeper'],
  ['first', 'etcdserver: authentication failed', 'flannelette init'],
  ['first', 'mvcc: database space exceeded', 'etcdctl alarm disarm'],
] as const)('a node in the role %s answers "%s" with %s', (setupRole, text, command) => {
  const { remedy } = failureOf(new Error(text), ENDPOINT, { ...ETCD, setupRole })
  expect(commandsOfSteps(remedy)).toContain(command)
  expect(remedyText(remedy)).not.toMatch(/--etcd-|--user/)
  expect(commandsOfSteps(failureOf(new Error(text), ENDPOINT, ETCD))).not.toContain(command)
})

test('conflicting leases are removed on the first host only if init or join has made the node', () => {
  const conflict = [condition('own-lease-conflict', '10.244.1.0/24', { rival: '192.0.2.3' })]
  const removal = { command: 'flannelette remove-node NAME', hasPlaceholder: true, text: expect.any(String) }
  const stepsIn = (role?: 'joined') => stepsOf(conditionStatuses(conflict, role).conditions[0]?.remedy)
  expect(stepsIn('joined')).toContainEqual({ ...removal, host: FIRST_HOST })
  expect(stepsIn()).toContainEqual(removal)
})

test.each([
  ['joined', '10.244.2.7', 'flannelette join 192.0.2.77'],
  ['first', '10.244.2.7', 'flannelette status'],
  ['joined', '10.244.99.7', 'flannelette leave'],
] as const)('in the role %s, packets of %s from a new address lead to "%s"', (setupRole, innerSource, advice) => {
  const lastSeen = '2026-03-01T12:00:00Z'
  const offenders = [{ outerSource: '192.0.2.77', innerSource, reason: 'unknown-peer', packets: 3, lastSeen }]
  const [finding] = findingsOf('offenders', withStatus({ setupRole, offenders, peers: [peer(2)] }))
  expect(commandsOfSteps(finding)).toContain(advice)
  expect(remedyText(finding?.remedy)).not.toMatch(/--source-check|--iface/)
})

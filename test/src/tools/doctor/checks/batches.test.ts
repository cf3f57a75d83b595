// What doctor and ping say of batches that are lost or refused.
import { expect, test } from 'vitest'
import { conditionStatuses } from '../../../../../src/model/status/condition-status.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import { diagnosePing } from '../../../../../src/tools/doctor/ping/diagnosis.ts'
import { LOCAL, probesOf, stepOf, stepsTo, surveyed } from '../../../../support/commands/described-network.ts'
import { findingsOf, peer, readable, withPeers, withStatus } from '../../../../support/commands/doctor-facts.ts'

const NETWORK = {
  answers: ['192.0.2.2', '10.244.2.0', '10.244.2.1'],
  limits: { '192.0.2.2': 1500, '10.244.2.0': 1450 },
}
const COMMAND = 'ethtool -K eth0 tx-udp-segmentation off'

test.each([undefined, '--peers'] as const)('doctor warns once of batches that its probes lose (%s)', async (flag) => {
  const facts = await surveyed(withPeers(peer(2)), LOCAL, probesOf({ ...NETWORK, batches: 'lost' }), flag)
  const found = examine(facts).filter(({ message }) => /batches of UDP|offloads of eth0/.test(message))
  expect(found).toMatchObject([{ check: 'udp-segments', severity: 'warning' }])
  expect(String(found[0]?.remedy)).toContain(COMMAND)
})

test("doctor reports the daemon's condition without a probe of its own", () => {
  const lost = condition('batches-lost', 'flannel.1', { peers: '192.0.2.2', underlayInterface: 'eth0' })
  const [finding] = findingsOf('udp-segments', withStatus(conditionStatuses([lost])))
  expect(finding).toMatchObject({ severity: 'warning', message: expect.stringContaining('one by one') })
})

test.each([
  ['arrive', { verdict: 'good', batches: 'arrive' }, 'host2 answers through the tunnel.'],
  ['lost', { verdict: 'warning', batches: 'lost' }, expect.stringContaining('batches of UDP datagrams are lost')],
  ['unknown', { verdict: 'good' }, 'host2 answers through the tunnel.'],
] as const)('ping, if the verdict on batches is %s', async (batches, step, sentence) => {
  const steps = await stepsTo('192.0.2.2', withPeers(peer(2)).view, LOCAL, { ...NETWORK, batches })
  expect(stepOf(steps, 'sizes')).toMatchObject(step)
  expect(diagnosePing('host2', 'peer', steps).sentence).toEqual(sentence)
})

test('after a refusal doctor names checksum offload, and does not claim that the kernel segments batches', () => {
  const status = { features: { 'udp-gso': { on: false, why: 'refused' } }, counters: { 'downgrade.udp-gso': 1 } }
  const messagesWith = (hasChecksums: boolean) => {
    const offloads = readable({ 'tx-checksumming': hasChecksums, 'tx-udp-segmentation': false })
    return findingsOf('offloads', withStatus(status, { offloads })).map(({ message }) => message)
  }
  expect(messagesWith(false)).toEqual([expect.stringContaining('checksum offload (tx-checksumming) off')])
  expect(messagesWith(true).join()).not.toContain('in software')
})

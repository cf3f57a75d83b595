// What doctor and ping say of batches that are lost or refused.
import { expect, test } from 'vitest'
import { conditionStatuses } from '../../../../../src/model/status/condition-status.ts'
import { condition } from '../../../../../src/model/status/conditions.ts'
import { examine } from '../../../../../src/tools/doctor/checks/all.ts'
import { diagnosePing } from '../../../../../src/tools/doctor/ping/diagnosis.ts'
import {
  LOCAL,
  probesOf,
  stepOf,
  stepsTo,
  surveyed,
  TWO_TUNNELS,
} from '../../../../support/commands/described-network.ts'
import {
  findingsOf,
  peer,
  readable,
  withIpv6,
  withPeers,
  withStatus,
} from '../../../../support/commands/doctor-facts.ts'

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
  ['both families', /./, '192.0.2.2, 2001:db8::2'],
  ['IPv4', /\./, '192.0.2.2'],
  ['IPv6', /:/, '2001:db8::2'],
])('doctor names each address that loses batches of %s, whatever the daemon knows', async (_, loses, addresses) => {
  const known = condition('batches-lost', 'flannel-v6.1', { peers: '2001:db8::3', underlayInterface: 'eth0' })
  const probes = {
    ...probesOf({
      answers: [...NETWORK.answers, '2001:db8::2', 'fd00:10:244:2::'],
      limits: { ...NETWORK.limits, '2001:db8::2': 1500, 'fd00:10:244:2::': 1430 },
    }),
    batches: async (address: string) => (loses.test(address) ? 'lost' : 'arrive'),
  }
  const facts = await surveyed(withIpv6({}, conditionStatuses([known])), TWO_TUNNELS, probes)
  expect(findingsOf('udp-segments', facts)).toMatchObject([
    { severity: 'warning', message: expect.stringContaining(`datagrams to ${addresses} are lost`) },
    { severity: 'note', isAlwaysShown: true, message: expect.stringMatching(/to 2001:db8::3 are lost.*one by one/) },
  ])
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

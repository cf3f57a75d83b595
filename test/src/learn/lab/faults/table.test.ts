// The table of faults: arguments, refusals, what healing removes, and the list in the docs.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../../src/base/remedy.ts'
import { type FaultTarget, faultName } from '../../../../../src/learn/lab/faults/fault.ts'
import {
  checkFault,
  checkHealing,
  describeFault,
  FAULTS,
  isHealedBy,
} from '../../../../../src/learn/lab/faults/table.ts'
import { LAB_DEFAULTS, type LabOptions, planLab } from '../../../../../src/learn/lab/plan.ts'
import { refusalOf } from '../../../../support/commands/operator-input.ts'
import { faultOf } from '../../../../support/scenarios/lab-faults.ts'

function target(given: Partial<LabOptions>): FaultTarget {
  const options = { ...LAB_DEFAULTS, ...given }
  const plan = planLab(options)
  const hosts = plan.hosts.map((host) => ({ ...host, subnet: '', ipv6Subnet: null, mtuBytes: 0, daemon: null }))
  const host = (name: string) => hosts.find((one) => one.name === name)!
  return { ...plan, options, hosts, host, replaceDaemon: async () => {}, killDaemon: async () => {} }
}

test.each([
  ['loss 12.25%', '12.25 % loss'],
  ['duplicate 0.001', '0.001 % duplication'],
  ['delay 0.5', '500 ms delay'],
  ['jitter 20ms', '20 ms jitter'],
  ['rate 10mbit', 'rate 10.0 Mbit/s'],
  ['rate 2.5G', 'rate 2.50 Gbit/s'],
  ['mtu 1300 host2', 'host2: link MTU 1300'],
  ['cut host1', 'host1 cut off'],
  ['cut host1 host2', 'no path between host1 and host2'],
  ['store-away', 'store away'],
  ['throttle 30', '30 % of cloud calls throttled'],
  ['denied ec2:CreateRoute ec2:DeleteRoute', 'ec2:CreateRoute, ec2:DeleteRoute denied'],
])('%s means %s', (line, sentence) => {
  expect(describeFault(faultOf(line))).toBe(sentence)
})

test('every example is accepted', () => {
  for (const [kind, { examples }] of Object.entries(FAULTS)) {
    for (const [words] of examples) expect(faultOf(`${kind} ${words}`).kind).toBe(kind)
  }
})

test.each([
  ...['0', '101', '-1', 'many', '1e1'].map((text) => [`loss ${text}`, 'such as 1 or 0.5']),
  ['reorder 100', 'such as 25'],
  ['delay 50', 'means seconds'],
  ['rate 10', 'such as 500k'],
  ['mtu host2 1300', 'mtu 1300 host2'],
])('%s is refused with a remedy', (line, remedy) => {
  expect(remedyText(refusalOf(() => faultOf(line)).remedy)).toContain(remedy)
})

test.each<[string, Partial<LabOptions>, string[], string]>([
  ['cut host1 host1', {}, [], 'no path between'],
  ['vni host1', { backend: 'udp' }, [], 'needs VXLAN'],
  ['mac host1', { directRouting: true }, [], 'needs VXLAN'],
  ['rp-filter host1', { family: 'ipv6' }, [], 'needs an IPv4 tunnel'],
  ['rp-filter host3', { routed: ['host3'] }, [], 'on its link'],
  ['mac host1', {}, ['vni host2', 'lease-expired host1'], 'host1: lease expired'],
  ['mac host1', {}, ['store-away'], 'cannot be combined'],
  ['store-away', {}, ['vni host2'], 'cannot be combined'],
  ['quota', {}, [], 'needs a cloud'],
  ['denied ec2:CreateRoute', { backend: 'gce' }, [], 'has no permission "ec2:CreateRoute"'],
  ['lease-expired host1', { backend: 'aws-vpc' }, [], "the cloud's routes decide"],
])('%s is refused in a lab with %j and %j', (line, options, active, message) => {
  expect(() => checkFault(target(options), faultOf(line), active.map(faultOf))).toThrow(message)
})

test('a fault replaces one of the same kind and hosts', () => {
  const lines = ['loss 1', 'loss 7', 'cut host1', 'cut host1 host2', 'cut host2 host1']
  expect([...new Set(lines.map(faultOf).map(faultName))]).toEqual(['loss', 'cut-host1', 'cut-host1-host2'])
})

test('faults are healed by kind, by host, or all', () => {
  const lines = ['loss 1', 'cut host1 host2', 'crash host2']
  const healed = (what?: string) => lines.filter((line) => isHealedBy(faultOf(line), what))
  expect([healed('loss'), healed('host2'), healed()]).toEqual([['loss 1'], lines.slice(1), lines])
  expect(refusalOf(() => checkHealing('host9', target({}).hosts)).remedy).toContain('source-check, host1')
})

// The first sentence of `why`.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { diagnoseWhy } from '../../../../src/tools/why/diagnosis.ts'
import { verdictOf } from '../../../../src/tools/why/verdict.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'

const PASSED = { where: 'host1', step: 'route', result: 'passed', text: 'routed' }

function diagnose(request: object[], reply: object[] = []) {
  const legs = [
    { name: 'request', decisions: request, packet: { destination: '10.96.0.7', destinationPort: 80 } },
    { name: 'reply', decisions: reply, packet: { source: '10.244.3.2', sourcePort: 8080 } },
  ] as never
  return diagnoseWhy({ ...verdictOf(legs), legs }, 'pod1.1', 'pod3.1')
}

test('says yes with the names that the operator gave', () => {
  const sentence = 'Yes: a packet from pod1.1 reaches pod3.1, and the reply comes back.'
  expect(diagnose([PASSED])).toEqual({ sign: 'good', sentence, next: null })
})

test('names the host and the direction, and leaves the rule to the details', () => {
  const rule = { where: 'host1', step: 'firewall', result: 'stopped', text: 'dropped by nft inet t c', remedy: 'nft' }
  const sentence = 'No: a firewall rule on host1 drops the reply.'
  expect(diagnose([PASSED], [rule])).toEqual({ sign: 'bad', sentence, next: 'nft' })
})

test.each([
  [
    { step: 'decap', result: 'stopped', reason: 'vni-unknown' },
    'No: host3 drops the request, because the two hosts use different VNIs.',
  ],
  [{ step: 'decap', result: 'stopped', reason: 'bad-checksum' }, 'No: the request is dropped at host3.'],
  [{ step: 'firewall', result: 'unknown' }, 'Not sure: a firewall rule on host3 may drop or change the request.'],
  [{ step: 'cloud', result: 'unknown' }, 'Not sure: the request may be lost at host3.'],
])('has a sentence for %o', (decision, sentence) => {
  expect(diagnose([{ where: 'host3', text: '', ...decision }]).sentence).toBe(sentence)
})

test.each([
  [{ step: 'leave', peer: 'host3' }, '10.244.3.2:8080 on host3', ['flannelette ping host3']],
  [{ step: 'arrive', peer: 'host1' }, '10.244.3.2:8080 is up', ['flannelette ping host1']],
  [{ step: 'leave' }, '10.244.3.2:8080 is up', []],
])('if only this node was read, the next step follows the request: %o', (decision, phrase, commands) => {
  const { sentence, next } = diagnose([{ ...PASSED, result: 'out-of-sight', ...decision }])
  expect(sentence).toMatch(/^Not here: /)
  expect(remedyText(next)).toContain(phrase)
  expect(commandsOfSteps(next)).toEqual(commands)
})

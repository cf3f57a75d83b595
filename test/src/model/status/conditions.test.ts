// The table of conditions: complete, and with messages that fit into a sentence.

import { expect, test } from 'vitest'
import { withRemedy } from '../../../../src/base/errors.ts'
import { remedyText } from '../../../../src/base/remedy.ts'
import { withRemedies, withSteps } from '../../../../src/base/remedy-json.ts'
import {
  aboutOf,
  CONDITION_CODES,
  type Condition,
  condition,
  messageOf,
  remedyOf,
  severityOf,
} from '../../../../src/model/status/conditions.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { CONDITION_EXAMPLES } from '../../../support/docs/conditions-page.ts'

test.each(CONDITION_EXAMPLES)('$code has a message and a remedy without questions or missing values', (one) => {
  const message = messageOf(one)
  expect(message).toMatch(/^[^\n]+[^\s.;]$/)
  for (const text of [message, remedyText(remedyOf(one))]) {
    expect(text).not.toMatch(/undefined|null|\[object|\?/)
  }
  expect(['not-ready', 'degraded', 'notice', 'normal']).toContain(severityOf(one))
  expect(aboutOf(one)).not.toBe('')
})

test('a code is kebab-case', () => {
  for (const code of CONDITION_CODES) expect(code).toMatch(/^[a-z]+(-[a-z]+)+$/)
})

test('a condition is plain data that JSON keeps', () => {
  for (const one of CONDITION_EXAMPLES) {
    const again = withRemedies(JSON.parse(JSON.stringify(withSteps(one)))) as Condition
    expect(again).toEqual(one)
    expect([messageOf(again), remedyOf(again)]).toEqual([messageOf(one), remedyOf(one)])
  }
})

test('messages distinguish one from many', () => {
  const pending = (count: number) => messageOf(condition('peers-pending', 'peers', { count }))
  expect([pending(1), pending(3)]).toEqual(['1 peer is pending', '3 peers are pending'])
  const conflict = (count: number) => messageOf(condition('leases-conflict', 'leases', { count, example: 'a and b' }))
  expect([conflict(1), conflict(7)]).toEqual([
    'leases conflict: a and b',
    '7 pairs of leases conflict, such as a and b',
  ])
})

test('a message and its remedy are one line', () => {
  expect([withRemedy('it is gone', 'make it'), withRemedy('it is gone', null)]).toEqual([
    'it is gone; make it',
    'it is gone',
  ])
})

test.each([
  [{ by: 'systemd', unit: 'flanneld' }, ['systemctl restart flanneld']],
  [{ by: 'kubernetes', namespace: 'kube-flannel', pod: 'node-x' }, ['kubectl -n kube-flannel delete pod node-x']],
  [{ by: 'other', logFile: null }, []],
  [undefined, []],
])('a remedy restarts the daemon in the way in which it was started: %j', (launch, commands) => {
  const remedy = remedyOf(condition('lease-lost', '10.244.1.0/24', {}), undefined, launch)
  expect(commandsOfSteps(remedy)).toEqual(commands)
})

// Remedies in JSON: the text stays, the steps stand beside it, and steps from another process are checked.
import { expect, test } from 'vitest'
import { placeholder, sh, step } from '../../../src/base/remedy.ts'
import { withRemedies, withSteps } from '../../../src/base/remedy-json.ts'
import { resultText } from '../../../src/command/result.ts'

const PING = step('Ping the peer.', sh`ping ${placeholder('PEER')}`, 'host2')
const TEXT = 'Ping the peer (on host2): `ping PEER`.'
const LIST = [{ text: 'Ping the peer.', command: 'ping PEER', host: 'host2', hasPlaceholder: true }]
const DATA = {
  findings: [{ remedy: PING }, { remedy: 'Wait.' }, { remedy: null }],
  next: PING,
  warnings: ['Late.', PING],
}

test('a remedy stays a string, and has its steps beside it', () => {
  expect(JSON.parse(resultText('json', DATA))).toEqual({
    version: 1,
    findings: [{ remedy: TEXT, steps: LIST }, { remedy: 'Wait.', steps: [{ text: 'Wait.' }] }, { remedy: null }],
    next: TEXT,
    nextSteps: LIST,
    warnings: ['Late.', TEXT],
    warningsSteps: [[{ text: 'Late.' }], LIST],
  })
  expect(resultText('yaml', DATA)).toContain('command: ping PEER')
})

test('another process reads the same remedies', () => {
  expect(withRemedies(JSON.parse(JSON.stringify(withSteps(DATA))))).toStrictEqual(DATA)
})

test('the remedy of an older daemon, and steps with another meaning, stay as they are', () => {
  const data = { conditions: [{ remedy: 'run: ip link' }], steps: [{ text: 'a', command: 'b' }] }
  expect(withRemedies(data)).toBe(data)
})

test.each<[unknown]>([
  ['ip link'],
  [[]],
  [[null]],
  [[{ command: 'ip link' }]],
  [[{ text: 'Go.', command: 7 }]],
  [[{ text: 'Go.', command: 'ip link\nip address' }]],
  [[{ text: 'Go.', command: 'ip link', host: {} }]],
  [[{ text: 'Go.', command: 'ip link', hasPlaceholder: 'yes' }]],
])('the invalid steps %j leave the plain text', (steps) => {
  expect(withRemedies({ remedy: 'Wait.', steps })).toEqual({ remedy: 'Wait.' })
})

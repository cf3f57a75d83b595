// The events of both engines, in their own forms.
import { expect, test } from 'vitest'
import { eventParser } from '../../../src/names/engine-events.ts'

const LABELS = { 'com.docker.compose.project': 'shop', 'com.docker.compose.service': 'DB' }
const OF_DB = { id: 'a', labels: ['shop-db-1', 'db.shop'] }
const ofDocker = (Type: string, Action: string, ID: string, Attributes: object) => ({
  Type,
  Action,
  Actor: { ID, Attributes },
})
const ofPodman = (Type: string, Status: string) => ({ Type, Status, ID: 'a', Name: 'shop-db-1', Attributes: LABELS })

test.for([
  [ofDocker('container', 'create', 'a', { ...LABELS, name: 'shop-db-1' }), { ...OF_DB, isStart: false }],
  [
    ofDocker('network', 'connect', 'n', { container: 'a', name: 'flannelette' }),
    { id: 'a', isStart: true, labels: null },
  ],
  [ofDocker('network', 'disconnect', 'n', { container: 'a' }), { id: 'a', isStart: false, labels: null }],
  [ofDocker('volume', 'create', 'v', {}), null],
  [ofPodman('container', 'init'), { ...OF_DB, isStart: true }],
  [
    { ...ofPodman('container', 'died'), Attributes: null },
    { id: 'a', isStart: false, labels: ['shop-db-1'] },
  ],
  [ofPodman('network', 'connect'), { id: 'a', isStart: true, labels: null }],
  [ofPodman('image', 'remove'), null],
  [{ message: 'an error' }, null],
] as const)('reads %j', ([printed, event]) => {
  expect(eventParser()(JSON.stringify(printed))).toEqual(event)
})

test('a health check is news only if its result differs, and a broken line never is', () => {
  const parse = eventParser()
  const check = (result: string) => JSON.stringify({ ...ofPodman('container', 'health_status'), health_status: result })
  const restart = JSON.stringify(ofPodman('container', 'start'))
  const lines = [check('healthy'), check('healthy'), restart, check('healthy'), check('unhealthy'), '{"Ty', '']
  expect(lines.map((line) => parse(line) !== null)).toEqual([true, false, true, true, true, false, false])
})

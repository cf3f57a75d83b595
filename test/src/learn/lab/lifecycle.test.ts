// The lab of a command without --name.
import { expect, test } from 'vitest'
import { impliedLab } from '../../../../src/learn/lab/lifecycle.ts'

const up = (name: string) => ({ name, state: 'up' }) as const
const stale = (name: string) => ({ name, state: 'stale' }) as const

test.each([
  ['the default without any lab', [], null, 'lab'],
  ['the only lab that is up', [up('demo'), stale('lab')], null, 'demo'],
  ['a stale lab if there is no other', [stale('old')], null, 'old'],
  ['the default among several', [up('demo'), up('lab')], null, 'lab'],
  ['the lab that the command runs in', [up('demo'), up('lab')], 'flannelette-demo-pod1.1', 'demo'],
])('is %s', (_, labs, namespace, name) => {
  expect(impliedLab(labs, namespace)).toBe(name)
})

test('is not guessed among several', () => {
  const labs = [up('a'), up('b')]
  expect(() => impliedLab(labs, null)).toThrow('there are several labs: a, b')
  expect(() => impliedLab(labs, null, '--lab')).toThrow(expect.objectContaining({ remedy: 'Choose a lab with --lab.' }))
})

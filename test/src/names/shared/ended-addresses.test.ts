// For whom, and for how long, the address of an ended container is held back.
import { expect, test } from 'vitest'
import { EndedAddresses } from '../../../../src/names/shared/ended-addresses.ts'

const claims = (label: string) => new Map([[label, { isHeld: true, addresses: ['10.244.1.130'] }]])
const question = (applied: string, isWatching = true) => ({ applied, own: 'a', isWatching })

test('a peer that uses the names is held back until it has applied the change, or has given the address up', () => {
  const ended = new EndedAddresses()
  for (const peer of ['quick', 'silent']) ended.noteQuestion(peer, question('old'), 'old', 0)
  ended.noteQuestion('unconcerned', question('old', false), 'old', 0)
  ended.noteChange(claims('db'), claims('db'), 500)
  expect(ended.holds(500).size).toBe(0)

  ended.noteChange(claims('db'), claims('other'), 1000)
  expect(ended.noteQuestion('quick', question('old'), 'new', 1001)).toBe(false)
  expect([...ended.holds(1001).keys()]).toEqual(['quick', 'silent'])
  expect(ended.noteQuestion('quick', question('new'), 'new', 1002)).toBe(true)
  expect(ended.holds(10_999)).toEqual(new Map([['silent', ['10.244.1.130']]]))
  expect(ended.holds(11_000).size).toBe(0)
})

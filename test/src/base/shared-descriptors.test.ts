// Descriptors that pass to a successor, which may not know all of them.
import { expect, test } from 'vitest'
import { SharedDescriptors } from '../../../src/base/shared-descriptors.ts'

test('a successor lists the names that it has inherited and taken', () => {
  const shared = new SharedDescriptors(new Map(Object.entries({ queues: [3], unknown: [4] })))
  expect([shared.take('queues'), shared.take('newer'), shared.taken]).toEqual([[3], [], ['queues']])
})

test('descriptors that a successor does not take get no packets, until its takeover has failed', async () => {
  const shared = new SharedDescriptors()
  const changes: string[] = []
  for (const [name, fds] of Object.entries({ taken: [3], left: [4], empty: [] })) {
    const setUsed = async (isUsed: boolean) => void changes.push(`${name} ${isUsed}`)
    shared.offer(name, () => fds, setUsed)
  }
  await shared.retireAllBut(['taken'])
  expect(changes).toEqual(['left false'])
  await shared.restoreRetired()
  await shared.restoreRetired()
  expect(changes).toEqual(['left false', 'left true'])
})

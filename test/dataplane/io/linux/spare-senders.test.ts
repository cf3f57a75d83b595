// A full socket is replaced for a while.
import { expect, test } from 'vitest'
import { REPLACED_MS, SpareSenders } from '../../../../dataplane/io/linux/spare-senders.ts'

test('a sender returns to its own socket in time, even if it is replaced again and again', () => {
  let nowMs = 0
  const spares = new SpareSenders(3, () => nowMs)
  const sockets = () => [0, 1, 2].map((sender) => spares.socketOf(sender))
  spares.replace(1)
  nowMs = REPLACED_MS - 1
  spares.replace(1)
  spares.expire()
  expect(sockets()).toEqual([0, 0, 2])
  nowMs = REPLACED_MS
  spares.expire()
  expect(sockets()).toEqual([0, 1, 2])
  expect(spares.isActive).toBe(false)
})

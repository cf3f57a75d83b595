// Work that must not overlap.
import { expect, test } from 'vitest'
import { mapConcurrently, SerialQueue } from '../../../src/base/serial-queue.ts'
import { settle } from '../../support/host/virtual-clock.ts'

test('work waits for what was submitted before, a failure affects no other work, and idle waits for all', async () => {
  const queue = new SerialQueue()
  const steps: string[] = []
  let release = () => {}
  const first = queue.run(async () => {
    steps.push('first')
    await new Promise<void>((resolve) => {
      release = resolve
    })
    throw new Error('no')
  })
  const second = queue.run(async () => steps.push('second'))
  const idle = queue.idle().then(() => steps.push('idle'))
  await settle()
  expect(steps).toEqual(['first'])
  release()
  await expect(first).rejects.toThrow('no')
  await second
  await idle
  expect(steps).toEqual(['first', 'second', 'idle'])
})

test('mapConcurrently keeps its limit and the order of the items', async () => {
  let running = 0
  const results = await mapConcurrently([3, 1, 1], 2, async (turns) => {
    const seen = `${turns} turns, ${++running} running`
    for (let turn = 0; turn < turns; turn++) await settle()
    running--
    return seen
  })
  expect(results).toEqual(['3 turns, 1 running', '1 turns, 2 running', '1 turns, 2 running'])
})

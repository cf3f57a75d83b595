// What a command does when it is interrupted, and when its output cannot be written.
import { EventEmitter } from 'node:events'
import { expect, test, vi } from 'vitest'
import { outputLoss, surviveLostOutput } from '../../../src/command/interruption.ts'

const failure = (code: string) => Object.assign(new Error(`${code}: write`), { code })

test('there is no listener until a command listens, which then gets the reason', async () => {
  vi.resetModules() // other tests run commands that listen
  const { interrupt, interruption } = await import('../../../src/command/interruption.ts')
  const reason = new Error('enough')
  expect(interrupt(reason)).toBe(false)
  const signal = interruption()
  expect(signal.aborted).toBe(false)
  expect(interrupt(reason)).toBe(true)
  expect(signal.reason).toBe(reason)
})

test('a closed pipe ends a command without a message, a full disk with one line', () => {
  expect(outputLoss('output', failure('EPIPE'))).toBeNull()
  expect(outputLoss('output', failure('ENOSPC'))).toBe(
    'standard output cannot be written: no space is left; free some, or write elsewhere',
  )
  expect(outputLoss('error', failure('EIO'))).toBe('standard error cannot be written: EIO: write')
})

test('a node that forwards packets continues when its log cannot be written', () => {
  const stream = new EventEmitter()
  const ended: Error[] = []
  stream.on('error', (error) => ended.push(error))
  surviveLostOutput([stream])
  stream.emit('error', failure('EPIPE'))
  stream.emit('error', failure('ENOSPC'))
  expect(ended).toEqual([])
})

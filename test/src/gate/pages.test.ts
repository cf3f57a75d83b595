// What a connection of HTTP/1 can make the gate hold.
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { duplexPair } from 'node:stream'
import { expect, test } from 'vitest'
import { createPageServer } from '../../../src/gate/pages.ts'

const REQUEST = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'

test.each([
  ['further requests', REQUEST],
  ['requests that Node answers by itself', 'GET / HTTP/1.1\r\nHost: a\r\nExpect: a\r\n\r\n'],
])('%s behind one that waits close the connection, and are not queued', async (_, further) => {
  const [near, far] = duplexPair()
  const queued: ServerResponse[] = []
  const queue = (_: IncomingMessage, response: ServerResponse): void => void queued.push(response)
  createPageServer().on('request', queue).on('checkExpectation', queue).emit('connection', far)
  near.write(REQUEST)
  await expect.poll(() => queued.length).toBe(1)
  expect(far.destroyed).toBe(false)
  const closed = once(queued[0]!, 'close')
  near.write(further.repeat(100))
  await closed
  expect(queued).toHaveLength(1)
})

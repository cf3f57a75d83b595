// What `bench serve` gives a client that it does not know.
import { connect } from 'node:net'
import { json } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { serveBench } from '../../../../src/lab/bench/remote.ts'
import { recordListeners } from '../../../support/host/listeners.ts'

test('it listens only at the given address and until its end, and starts nothing outside its table', async () => {
  const listeners = recordListeners()
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  const onListening = vi.fn()
  const serving = serveBench({ host: '127.0.0.1', port: 0 }, stop.signal, onListening)
  await expect.poll(() => onListening).toHaveBeenCalled()
  const { address, port } = listeners()[0]!
  expect(address).toBe('127.0.0.1')

  for (const request of ['true', 'iperf3-0 --version', 'constructor', '']) {
    const response = await json(connect(port, address).end(`${request}\n`))
    expect(response, request).toEqual({ error: 'unknown request' })
  }
  stop.abort()
  await serving
  expect(listeners()).toEqual([null])
})

// The HTTP client of the clouds, against a server of the test on loopback.
import { createServer, type RequestListener } from 'node:http'
import { expect, test } from 'vitest'
import { INPUT_LIMITS } from '../../../../../src/base/input-limits.ts'
import { CloudService } from '../../../../../src/daemon/backend/cloud/service.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'
import { listenOnLoopback } from '../../../../support/lab/loopback-cloud.ts'

async function serviceWith(listener: RequestListener) {
  const url = new URL(`http://${await listenOnLoopback(createServer(listener))}`)
  const clock = new VirtualClock()
  const stopping = new AbortController()
  const service = new CloudService('the API', 'api', url, { environment: {}, clock, signal: stopping.signal })
  return { clock, stopping, get: (headers = {}) => service.exchange({ method: 'GET', url, headers }) }
}

test('follows no redirect, and leaves no timer', async () => {
  const { get, clock } = await serviceWith((_, response) => response.writeHead(302, { location: '/next' }).end('moved'))
  expect([await get(), clock.timers]).toEqual([{ status: 302, body: 'moved' }, 0])
})

test('gives up on an answer that stalls in its body', async () => {
  const { get, clock } = await serviceWith((_, response) => {
    response.write('part', () => void clock.advance(20_000))
  })
  await expect(get()).rejects.toThrow('no answer within 20 s')
})

test('ends a call at the stop, and makes none after it', async () => {
  let requests = 0
  const { get, stopping } = await serviceWith(() => {
    requests += 1
    stopping.abort()
  })
  await expect(get()).rejects.toMatchObject({ code: 'cloud-failed' })
  await expect(get()).rejects.toMatchObject({ code: 'cloud-failed' })
  expect(requests).toBe(1)
})

test('refuses an answer past the limit', async () => {
  const { get } = await serviceWith((_, response) => response.end(Buffer.alloc(INPUT_LIMITS.cloudResponse.most + 1)))
  await expect(get()).rejects.toThrow('the limit for an answer of a cloud')
})

test('does not quote a token that is no valid header', async () => {
  const { get } = await serviceWith((_, response) => response.end())
  await expect(get({ Authorization: 'made-up\ntoken' })).rejects.toThrow('fails (ERR_INVALID_CHAR)')
})

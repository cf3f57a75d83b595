// The server of the page over real connections, with a reader that records what it is asked.

import { createHook } from 'node:async_hooks'
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { usageError } from '../../../../../src/base/errors.ts'
import { sh, step, steps } from '../../../../../src/base/remedy.ts'
import { tripIn } from '../../../../../src/learn/simulation/sample-trip.ts'
import type { Journey } from '../../../../../src/tools/trace/journey/journey.ts'
import type { ClusterReader } from '../../../../../src/tools/web/server/cluster-reader.ts'
import { WebServer } from '../../../../../src/tools/web/server/web-server.ts'
import type { RecentJourneys } from '../../../../../src/tools/web/source.ts'
import { recordingOf } from '../../../../../src/tools/why/hops/recording.ts'
import { collectGarbage } from '../../../../support/host/collect-garbage.ts'
import { answerOf, watch } from '../../../../support/web/served-page.ts'

const JOURNEY = { timeNs: 2n ** 70n, bytes: Uint8Array.of(0, 10, 255), text: 'a\n\n→' } as unknown as Journey

async function* oneJourney(signal: AbortSignal) {
  yield JOURNEY
  if (!signal.aborted) await once(signal, 'abort')
}

async function serve(requestMs = 20_000) {
  const reader = {
    snapshot: vi.fn().mockResolvedValue({ name: 'one' }),
    trace: vi.fn<ClusterReader['trace']>(async (_, signal) => oneJourney(signal)),
    connections: vi.fn().mockImplementation(oneJourney),
    tables: vi.fn().mockRejectedValue(usageError('no such host', 'name another')),
    network: vi.fn().mockResolvedValue({ hosts: [] }),
    why: vi.fn().mockResolvedValue({ verdict: 'yes', legs: [] }),
    verdict: vi.fn().mockResolvedValue({ sign: 'good' }),
    way: vi.fn().mockResolvedValue({ stops: [] }),
  }
  const server = new WebServer(reader, { token: 'secret', requestMs })
  const { url } = await server.listen({ host: '127.0.0.1', port: 0 }, '--listen')
  onTestFinished(() => server.close())
  const open = (bytes: string) => {
    const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
    socket.write(bytes)
    return socket
  }
  const send = (bytes: string) =>
    new Promise<string>((resolve) => {
      let answer = ''
      open(bytes)
        .on('data', (part) => (answer += part))
        .on('close', () => resolve(answer))
    })
  return { reader, url, open, send, refusals: async () => (await fetch(`${url}refusals`)).json() }
}

const request = (line: string, host = 'localhost', more = '') => `${line} HTTP/1.1\r\nHost: ${host}\r\n${more}\r\n`

const PATHS = [
  '',
  'app.js',
  'cluster',
  'journeys',
  'connections',
  'tables',
  'network',
  'why',
  'way',
  'verdict',
  'refusals',
]
const PREFIXES = ['/', '/secreT/', '/secret2/', '/secret/../', '/secret/%2e%2e/']
const HOSTILE = [
  [
    'token',
    /403.*token is missing/s,
    PREFIXES.flatMap((prefix) => PATHS.map((path) => request(`GET ${prefix}${path}`))),
  ],
  [
    'host',
    /403.*Host header/s,
    ['evil.example', '127.0.0.1.evil.example'].map((host) => request('GET /secret/', host)),
  ],
  [
    'path',
    /404.*not found/s,
    ['..%2f..%2fpackage.json', '/etc/passwd', '__proto__', 'app.js%00'].map((path) => request(`GET /secret/${path}`)),
  ],
  ['path', /400.*invalid path/s, [request('GET //', 'localhost', 'Connection: close\r\n')]],
  ['method', /405.*read-only/s, ['POST /secret/why', 'OPTIONS /secret/', 'CONNECT a:1'].map((line) => request(line))],
  ['method', /405.*without a body/s, [request('GET /secret/', 'localhost', 'Content-Length: 9999999999\r\n')]],
  ['large-headers', /431.*too long/s, [request(`GET /${'a'.repeat(20_000)}`), request('GET /', 'a'.repeat(20_000))]],
  ['long-filter', /414.*longer than 256/s, [request(`GET /secret/journeys?filter=${'a'.repeat(257)}`)]],
  ['malformed', /400.*not valid HTTP/s, ['\x16\x03\x01\0', request('GET /secret/', 'localhost', 'a b\r\n')]],
  ['malformed', /400.*not valid HTTP/s, [request('GET /secret/', 'localhost', 'Expect: x\r\n')]],
  [
    'token',
    /403.*token is missing/s,
    ['GET / HTTP/1.1\r\n\r\n', request('GET /', 'localhost', 'Connection: upgrade\r\nUpgrade: websocket\r\n')],
  ],
  ['pipelined', /400.*wait for an answer/s, [request('GET /secret/') + request('GET /secret/cluster')]],
] as const

test.each(HOSTILE)('%s: answers %s, counts it, and reads nothing', async (reason, answer, requests) => {
  const { send, refusals, reader } = await serve()
  for (const bytes of requests) expect(await send(bytes)).toMatch(answer)
  expect(await refusals()).toEqual({ [reason]: requests.length })
  for (const method of Object.values(reader)) expect(method).not.toHaveBeenCalled()
})

test('2,400 hostile requests leave no memory behind', async () => {
  const { send } = await serve()
  const bytesAfter = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) await Promise.all(HOSTILE.map(([, , [bytes]]) => send(bytes!)))
    collectGarbage()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  }
  const before = await bytesAfter(100)
  expect((await bytesAfter(200)) - before).toBeLessThan(1 << 20)
})

test('a request that does not end is refused, also after a good one; a stream and a spare connection are not', async () => {
  const { url, open, send, refusals } = await serve(1000)
  const { values } = await watch(`${url}cluster`)
  const unfinished = 'GET /secret/ HTTP/1.1\r\n'
  const reused = open(request('GET /secret/refusals')).once('data', () => reused.write(unfinished))
  const [slow, spare] = await Promise.all([send(unfinished), send(''), once(reused, 'close')])
  expect([slow, spare]).toEqual([expect.stringMatching(/408.*in time/s), ''])
  expect(await refusals()).toEqual({ 'slow-request': 2 })
  await expect.poll(() => values.length).toBeGreaterThan(values.length)
})

test('a problem is one line of text, with its steps beside it', async () => {
  const { reader, url } = await serve()
  const error = usageError('there is no lab', step('Start a lab.', sh`flannelette lab up`))
  reader.tables.mockRejectedValue(error)
  reader.snapshot.mockRejectedValue(error)
  reader.connections.mockImplementation(() => {
    throw error
  })
  const event = await (await fetch(`${url}tables`)).text()
  expect(JSON.parse(event.slice('data: '.length))).toEqual({
    problem: 'there is no lab. Start a lab: `flannelette lab up`.',
    problemSteps: [{ text: 'there is no lab' }, { text: 'Start a lab.', command: 'flannelette lab up' }],
  })
  for (const path of ['cluster', 'connections']) {
    const { problems } = await watch(url + path)
    await expect.poll(() => problems[0]).toEqual(steps(error.message, error.remedy))
  }
})

test('no timer fires in a server without clients', async () => {
  const timers = new Set<number>()
  let fired = 0
  let isStarting = true
  const hook = createHook({
    init: (id, type) => isStarting && type === 'Timeout' && timers.add(id),
    before: (id) => timers.has(id) && fired++,
  }).enable()
  onTestFinished(() => void hook.disable())
  await serve(100)
  isStarting = false
  await pause(2200)
  expect(fired).toBe(0)
})

test('the page may load only its own files, also without the final slash', async () => {
  const { url } = await serve()
  const response = await fetch(url.slice(0, -1))
  expect(response.url).toBe(url)
  expect(await response.text()).toContain('app.js')
  expect(response.headers.get('content-security-policy')).toMatch(/^default-src 'none'(?!.*unsafe)/)
  expect(response.headers.get('referrer-policy')).toBe('no-referrer')
})

test('viewers share a trace, and nothing is read after the last has left', async () => {
  const { url, reader } = await serve()
  const viewers = [await watch(`${url}cluster`), await watch(`${url}journeys`), await watch(`${url}journeys`)]
  await expect.poll(() => viewers[1]!.values).toMatchObject([{ journeys: [] }, { journeys: [JOURNEY] }])
  await expect.poll(() => viewers[2]!.values).toEqual([{ journeys: [], omitted: 0 }])
  for (const { close } of viewers) close()
  await expect.poll(() => reader.trace.mock.calls[0]![1].aborted).toBe(true)
  reader.snapshot.mockClear()
  await pause(1500)
  expect(reader.snapshot).not.toHaveBeenCalled()
  expect(reader.trace).toHaveBeenCalledOnce()
})

test('a fifth filter is refused', async () => {
  const { url, refusals } = await serve()
  for (const filter of 'abcda') await watch(`${url}journeys?filter=${filter}`)
  expect(await (await fetch(`${url}journeys?filter=e`)).text()).toContain('4 other filters')
  expect(await refusals()).toEqual({ traces: 1 })
})

test.each([
  { packets: 700, omitted: 500, hasGaps: false },
  { packets: 10_000, omitted: 800, hasGaps: true },
])('of $packets packets at once, 200 are sent and $omitted counted', async ({ packets, omitted, hasGaps }) => {
  const { url, reader } = await serve()
  reader.trace.mockResolvedValue([]).mockResolvedValueOnce(Array(packets).fill(JOURNEY))
  const { values, problems } = await watch<RecentJourneys>(`${url}journeys`)
  await expect.poll(() => values.filter((value) => value.omitted > 0)).toEqual([{ journeys: [], omitted }])
  expect(values.flatMap(({ journeys }) => journeys)).toHaveLength(200)
  expect(problems.join().includes('the list has gaps')).toBe(hasGaps)
})

test('the viewer is told when a daemon has discarded records', async () => {
  const { url, reader } = await serve()
  reader.trace.mockResolvedValue([JOURNEY, 'gap'])
  const { problems } = await watch(`${url}journeys`)
  await expect.poll(() => problems[0]).toContain('the list has gaps')
})

test('a viewer that does not read is disconnected', async () => {
  const { open, reader, refusals } = await serve()
  reader.snapshot.mockResolvedValue({ name: 'a'.repeat(16 << 20) })
  const socket = open(request('GET /secret/cluster'))
  await expect.poll(refusals).toEqual({ 'slow-reader': 1 })
  await once(socket.resume(), 'close')
})

test('a recording reaches the reader only if each of its fields has the right form', async () => {
  const { url, reader } = await serve()
  const ping = { from: 'pod1.1', to: 'pod2.1', protocol: 'icmp', sizeBytes: 1000 } as const
  const recording = recordingOf(tripIn({ hosts: 2, encapsulation: 'vxlan' }, ping).ways[0]!.journey!)
  const ask = (json: string) => answerOf(`${url}way?${new URLSearchParams({ recording: json })}`)
  const withPass = (fields: object) => ({ ...recording, passes: [{ ...recording.passes[0], ...fields }] })
  const malformed = [
    null,
    { ...recording, passes: [] },
    withPass({ peer: { address: '192.0.2.1\nlink show', port: 8472 } }),
    withPass({ peer: { address: '192.0.2.1', port: '8472' } }),
    withPass({ encapsulation: 'constructor' }),
    withPass({ packet: { hex: '45x', length: 84 } }),
  ]
  for (const json of ['', '{', ...malformed.map((value) => JSON.stringify(value))]) {
    expect(await ask(json)).toContain('is not a recorded packet')
  }
  expect(await ask(JSON.stringify(recording))).toEqual({ stops: [] })
  expect(reader.way.mock.calls).toEqual([[recording]])
})

test('questions get an answer or a remedy, one at a time, and 64 may wait', async () => {
  const { url, open, reader, refusals } = await serve()
  expect(await answerOf(`${url}tables?host=a`)).toBe('no such host; name another')
  expect(await answerOf(`${url}why?protocol=constructor`)).toContain('icmp, tcp or udp')
  expect(await answerOf(`${url}network?about=10.0.0.1,FD00:0::1`)).toEqual({ hosts: [] })
  for (const about of ['host1', '::1,::2,::3,::4,::5']) {
    expect(await answerOf(`${url}network?about=${about}`)).toContain('at most 4 addresses')
  }
  expect(reader.network.mock.calls).toEqual([[['10.0.0.1', 'fd00::1']]])
  reader.why.mockReturnValue(new Promise(() => {}))
  const question = request('GET /secret/why?from=a&to=b&protocol=tcp&sizeBytes=99')
  open(question)
  await expect.poll(() => reader.why).toHaveBeenCalled()
  for (let count = 0; count < 70; count++) open(question)
  await expect.poll(refusals).toEqual({ questions: 6 })
  expect(reader.why.mock.calls).toEqual([['a', 'b', { tcp: 80, size: 99 }]])
})

test('a question may name its port', async () => {
  const { url, reader } = await serve()
  const ask = (query: string) => answerOf(`${url}why?from=a&to=b&sizeBytes=99&${query}`)
  for (const query of ['tcp&port=8080', 'udp&port=65535', 'udp&port=', 'icmp&port=x']) await ask(`protocol=${query}`)
  for (const port of ['0', '65536', '0x50', 'http']) {
    expect(await ask(`protocol=tcp&port=${port}`)).toContain(`"${port}" is not a port`)
  }
  expect(reader.why.mock.calls.map(([, , packet]) => packet)).toEqual([
    { tcp: 8080, size: 99 },
    { udp: 65535, size: 99 },
    { udp: 53, size: 99 },
    { size: 99 },
  ])
})

test('other questions do not wait for doctor', async () => {
  const { reader, url } = await serve()
  let report = (_: object): void => {}
  reader.verdict.mockReturnValue(new Promise((resolve) => (report = resolve)))
  const verdict = fetch(`${url}verdict`)
  await expect.poll(() => reader.verdict).toHaveBeenCalled()
  expect(await (await fetch(`${url}network`)).text()).toContain('hosts')
  report({ sign: 'bad' })
  expect(await (await verdict).text()).toContain('"sign":"bad"')
})

test('the viewers of connections share one capture, which stops with the last of them', async () => {
  const { reader, url } = await serve()
  expect(reader.connections).not.toHaveBeenCalled()
  const viewers = [await watch(`${url}connections`), await watch(`${url}connections`)]
  for (const { values } of viewers) await expect.poll(() => values).toHaveLength(1)
  expect(reader.connections).toHaveBeenCalledOnce()
  const signal: AbortSignal = reader.connections.mock.lastCall![0]
  expect(signal.aborted).toBe(false)
  for (const { close } of viewers) close()
  await once(signal, 'abort')
})

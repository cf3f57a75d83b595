// The order in which the name service asks the host's servers, and which response it takes.
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Exchange } from '../../../src/names/dns-transport.ts'
import { askInOrder, SilentServers } from '../../../src/names/upstream.ts'

const PATIENCE_MS = 1500
const FLAGS = { found: 0x8180, failed: 0x8182, unknown: 0x8183, denied: 0x8583, refused: 0x8185 }
const QUERY = Buffer.from([0, 7, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0])

/** `denied` is "no such name" with authority. A number is a server that finds the name after that many milliseconds. */
type Behaviour = keyof typeof FLAGS | 'closed' | 'silent' | number

/** The last byte of a response is the position of its server, from 1. */
function exchangeWith(servers: readonly Behaviour[]): Exchange {
  return (query, server, signal) =>
    new Promise((resolve) => {
      const behaviour = servers[Number(server)]!
      if (behaviour === 'silent') return signal.addEventListener('abort', () => resolve(null))
      if (behaviour === 'closed') return resolve(null)
      const isDelay = typeof behaviour === 'number'
      const response = Buffer.from([...query, Number(server) + 1])
      response.writeUInt16BE(FLAGS[isDelay ? 'found' : behaviour], 2)
      if (isDelay) setTimeout(resolve, behaviour, response)
      else resolve(response)
    })
}

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

test.each<[Behaviour[], boolean, { from?: number; flags?: number; afterMs: number }]>([
  [[1000, 'found'], false, { from: 1, flags: FLAGS.found, afterMs: 1000 }],
  [['unknown', 'found'], false, { from: 1, flags: FLAGS.unknown, afterMs: 0 }],
  [['closed', 'failed', 'found'], false, { from: 3, flags: FLAGS.found, afterMs: 0 }],
  [['silent', 'silent', 'found'], false, { from: 3, flags: FLAGS.found, afterMs: 3000 }],
  [[2000, 'refused'], false, { from: 1, flags: FLAGS.found, afterMs: 2000 }],
  [['refused', 'closed'], false, { from: 1, flags: FLAGS.refused, afterMs: 0 }],
  [['closed'], false, { afterMs: 0 }],
  [['silent'], false, { afterMs: 10_000 }],
  [['unknown', 'found'], true, { from: 2, flags: FLAGS.found, afterMs: 0 }],
  [['denied', 'found'], true, { from: 1, flags: FLAGS.denied, afterMs: 0 }],
  [['unknown', 'refused'], true, { from: 1, flags: FLAGS.unknown, afterMs: 0 }],
  [['unknown', 'silent'], true, { from: 1, flags: FLAGS.unknown, afterMs: PATIENCE_MS }],
  [['silent', 'unknown'], true, { from: 2, flags: FLAGS.unknown, afterMs: PATIENCE_MS }],
])('servers %j, as an old Docker: %s', async (servers, doubtsUnknownNames, expected) => {
  expect(await outcomeOf(servers, new SilentServers(exchangeWith(servers)), doubtsUnknownNames)).toEqual(expected)
})

test('a dead server delays only the first lookup, and gets its place back when it returns', async () => {
  const servers: Behaviour[] = ['silent', 'found']
  const silent = new SilentServers(exchangeWith(servers))
  expect(await outcomeOf(servers, silent)).toMatchObject({ from: 2, afterMs: PATIENCE_MS })
  expect(await outcomeOf(servers, silent)).toMatchObject({ from: 2, afterMs: 0 })
  servers[0] = 100
  await outcomeOf(servers, silent)
  expect(await outcomeOf(servers, silent)).toMatchObject({ from: 1, afterMs: 100 })
})

test('a server that is silent for one name keeps its place', async () => {
  const silent = new SilentServers(exchangeWith([100]))
  await outcomeOf(['silent', 'found'], silent)
  expect(await outcomeOf([100, 'found'], silent)).toMatchObject({ from: 1, afterMs: 100 })
})

async function outcomeOf(servers: readonly Behaviour[], silent: SilentServers, doubtsUnknownNames = false) {
  const order = { addresses: servers.map((_, index) => `${index}`), patienceMs: PATIENCE_MS, doubtsUnknownNames }
  const startMs = Date.now()
  const outcome = askInOrder(QUERY, order, exchangeWith(servers), silent).then((response) => ({
    from: response?.[QUERY.length],
    flags: response?.readUInt16BE(2),
    afterMs: Date.now() - startMs,
  }))
  await vi.runAllTimersAsync()
  return outcome
}

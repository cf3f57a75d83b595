// The wait of a client for its server, from the sizes and times of segments.
import { expect, test } from 'vitest'
import { isWait, OUTCOME_WORDS } from '../../../../src/tools/connections/verdict.ts'
import { conversation, tableOf } from '../../../support/trace/observations.ts'

const END_MS = 10_010
const TLS = '>517 <2000 >80'
const HTTP2 = `${TLS} <287 >46 <287 >120 <62 >31 <31`
const SESSION = '>30 <7 '.repeat(5)

test.each([
  ['a quick response', '>80 +20 <200 >FIN <FIN', 'ok', 20],
  ['a query of 5 s', `${SESSION} >40 +5000 <60 >5 >FIN <FIN`, 'waited', 5000],
  ['a frozen server', `${SESSION} >30`, 'waiting', 10_000],
  ['further requests to a frozen server', `${SESSION} >30 +9500 >30`, 'waiting', 10_000],
  ['a client that times out', `${SESSION} >30 +500 >FIN`, 'unanswered', 500],
  ['a response after the timeout', `${SESSION} >30 +2000 >FIN <7 >RST`, 'unanswered', 2000],
  ['a half-close behind the request', '>80 >FIN +500 <200 <FIN', 'ok', 500],
  ['a server that closes in place of a response', `${SESSION} >200 <FIN >FIN`, 'unanswered', 0],
  ['session tickets behind the request', `${TLS} >100 <287 <287`, 'waiting', 10_000],
  ['session tickets around the request', `${TLS} <287 >100 <287 +3000 >24 <24 >FIN`, 'unanswered', 3000],
  ['session tickets in one segment', `${TLS} >100 <574 +3000 >24 >FIN`, 'silent', 0],
  ['a late response behind such tickets', `${TLS} >100 <574 +3000 <150 >24 >FIN <FIN`, 'waited', 3000],
  ['a late response of HTTP/2', `${HTTP2} +3000 <150 >24 >FIN <FIN`, 'waited', 3000],
  ['no response of HTTP/2', `${HTTP2} +3000 >24 >FIN`, 'silent', 0],
  ['a header without its body', '>80 <200', 'silent', 0],
  ['half of a body', '>80 <20000 +3000 >FIN', 'silent', 0],
  ['a server that does not greet', '+3000 >FIN', 'silent', null],
  ['a connection in a pool', SESSION, 'idle', 0],
  ['a pool that closes with a message', `${SESSION} +5000 >5 <FIN >FIN`, 'idle', 0],
  ['a pause of the client', '>30 <7 +5000 >30 <7 >FIN <FIN', 'ok', 0],
  ['a server that greets late', '+9000 <80 >200 <11 >5 >FIN <FIN', 'waited', 9007],
  ['a publisher that disconnects', `>30 <4 ${'>20 +1000 '.repeat(4)} >2 >FIN <FIN`, 'silent', 4000],
  ['a publisher that closes behind its last message', `>30 <4 ${'+1000 >20 '.repeat(4)} >FIN <FIN`, 'silent', 3000],
  ['a log shipper that closes', `${'>120 +400 '.repeat(5)} >FIN <FIN`, 'silent', 400],
  ['a log shipper between two lines', `${'>120 +2400 '.repeat(4)} >120`, 'silent', 400],
  ['a sink that ends a stream', `>30 <4 ${'>120 +400 '.repeat(5)} <FIN >FIN`, 'silent', 2000],
  ['a WebSocket that closes after a pong', `>200 <130 ${'+1500 <2 >6 '.repeat(3)} +700 >FIN <FIN`, 'silent', 1500],
  ['a stream to a server that does not even close', `${SESSION} ${'>30 +1000 '.repeat(3)} >FIN`, 'unanswered', 3000],
  ['a long upload', `${'>20000 +500 '.repeat(10)} <200 >FIN <FIN`, 'ok', 500],
])('%s', (_, steps, outcome, longestWaitMs) => {
  expect(tableOf(conversation(steps), END_MS).verdicts()).toMatchObject([{ outcome, longestWaitMs }])
})

test('a stream shows as a wait at every moment, also just after a ping of the server', () => {
  const packets = conversation(`${SESSION} ${`${'>50 +300 '.repeat(6)} <2 >6 `.repeat(3)}`)
  for (let endMs = 1500; endMs < 5400; endMs += 100) {
    const seen = packets.filter(({ timeMs }) => timeMs! <= endMs)
    expect(tableOf(seen, endMs).verdicts().map(isWait), `after ${endMs} ms`).toEqual([true])
  }
})

test('a wait is shown as over once the response has arrived', () => {
  const wordAfter = (steps: string) => OUTCOME_WORDS[tableOf(conversation(steps)).verdicts()[0]!.outcome]
  expect([wordAfter('>30'), wordAfter('>30 +2000 <5 >FIN <FIN')]).toEqual(['waiting', 'waited'])
})

test('a request has not arrived without its acknowledgment', () => {
  const packets = conversation(`${SESSION} >30`).slice(0, -1)
  expect(tableOf(packets).verdicts()).toMatchObject([{ outcome: 'not-known' }])
})

test('only a gap behind the request hides the wait', () => {
  const table = tableOf(conversation(`${SESSION} +3000 >30`))
  table.context.addGap(100, 200)
  expect(table.verdicts()).toMatchObject([{ outcome: 'waiting' }])
  table.context.addGap(5000, 5100)
  expect(table.verdicts()).toMatchObject([{ outcome: 'not-known', longestWaitMs: null }])
})

// The verdict of `explain` claims no more than a paste shows, and its advice fits the input.

import { expect, test } from 'vitest'
import { explainPacket } from '../../../../src/tools/explain/explanation.ts'
import { CaptureAnalysis } from '../../../../src/tools/explain/verdict/capture-verdict.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { readPackets } from '../../../support/trace/single-packets.ts'

async function verdictOf(lines) {
  const analysis = new CaptureAnalysis()
  for await (const packet of readPackets([Buffer.from(`${lines.join('\n')}\n`)], 'input')) {
    analysis.add(explainPacket(packet, []), true)
  }
  return analysis.verdict()!
}

function segment(seconds, from, to, fields) {
  const time = `10:00:${seconds.toFixed(6).padStart(9, '0')}`
  return `${time} ${from.includes(':') ? 'IP6' : 'IP'} ${from} > ${to}: Flags ${fields}, win 64860, length 0`
}

const CLIENT = '10.244.1.2.40000'
const SERVER = '10.244.2.2.80'
const HALF_OPEN = [segment(0, CLIENT, SERVER, '[S], seq 100'), segment(0.069, SERVER, CLIENT, '[S.], seq 500, ack 101')]

test('a handshake proves a path only with its last ACK', async () => {
  expect(await verdictOf(HALF_OPEN)).toMatchObject({ kind: 'inconclusive', text: expect.stringContaining('too short') })
  expect(await verdictOf([...HALF_OPEN, segment(0.07, CLIENT, SERVER, '[.], ack 1')])).toMatchObject({
    kind: 'answered',
  })
})

test('lost SYNs get possible causes, and the command that finds the real one', async () => {
  const { hints } = await verdictOf([0, 1, 3].map((at) => segment(at, CLIENT, '203.0.113.9.443', '[S], seq 100')))
  expect(hints[0]).toMatch(/^Possible causes: /)
  expect(hints.map(commandsOfSteps)).toEqual([[], ['flannelette trace --connections']])
})

test('the part of a long text that the remedy names is explained', async () => {
  const lines = Array.from({ length: 12_000 }, (_, index) => segment(index / 1000, CLIENT, SERVER, '[S], seq 100'))
  const { remedy } = await verdictOf(lines).catch((error) => error)
  const count = Number(/head -n (\d+)/.exec(remedy)![1])
  expect(await verdictOf(lines.slice(0, count))).toMatchObject({ kind: 'unanswered' })
})

test("a browser's spare connection is no slow server, although it is one if nothing else is answered", async () => {
  const opened = (client) => [
    segment(0, client, SERVER, '[S], seq 100'),
    segment(0.001, SERVER, client, '[S.], seq 500, ack 101'),
    segment(0.002, client, SERVER, '[.], ack 1'),
  ]
  const data = (at, from, to, range) => segment(at, from, to, `[P.], ${range}`).replace('length 0', 'length 2000')
  const served = [
    ...opened(CLIENT),
    data(0.003, CLIENT, SERVER, 'seq 1:2001, ack 1'),
    data(0.007, SERVER, CLIENT, 'seq 1:2001, ack 2001'),
    segment(0.008, CLIENT, SERVER, '[.], ack 2001'),
  ]
  const SPARE = '10.244.1.2.40001'
  const closed = [segment(5, SPARE, SERVER, '[F.], seq 1, ack 1'), segment(5.001, SERVER, SPARE, '[F.], seq 1, ack 2')]
  expect((await verdictOf([...opened(SPARE), ...closed])).worstConnection).toMatchObject({ outcome: 'silent' })
  const verdict = await verdictOf([...opened(SPARE), ...served, ...closed])
  expect([verdict.kind, verdict.worstConnection]).toEqual(['answered', undefined])
})

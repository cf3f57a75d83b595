// JSON lines follow their schema, and the files of two nodes give the journeys of a live trace.

import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { STEPS } from '../../../../../dataplane/index.ts'
import { readJourneys } from '../../../../../src/tools/trace/journey/files.ts'
import { byStart, type Journey, journeyOf } from '../../../../../src/tools/trace/journey/journey.ts'
import { lastTraceLine, packetLine, startLine } from '../../../../../src/tools/trace/journey/json-lines.ts'
import { REFUSED_ENCODINGS, SAVED_FORMS } from '../../../../support/commands/saved-forms.ts'
import {
  countingBytes,
  IPV6,
  icmpEcho,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../../../../support/engine/packets.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { expectValidLine, NAMES, tracedPair } from '../../../../support/trace/traced-pair.ts'

const { a, b, onA, onB, journeys } = tracedPair()
a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(300), checksum: 'partial' }), 100))
a.send(icmpEcho(IPV6), icmpEcho({ destination: '10.244.9.9' }))
b.receive()
a.send(udpPacket())

function fileOf({ coverage, traces }: typeof onA): string {
  const source = { coverage: [coverage], names: NAMES, journeys: [], lostRecords: 0 }
  const lines = [
    startLine(source, ''),
    ...traces().map((trace) => packetLine(journeyOf([trace]))),
    lastTraceLine(source),
  ]
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('')
}

async function read(...texts: (string | Buffer)[]) {
  const directory = temporaryDirectory()
  const paths = texts.map((text, index) => {
    writeFileSync(`${directory}/${index}`, text)
    return `${directory}/${index}`
  })
  const warnings: string[] = []
  const found: Journey[] = []
  for await (const journey of (await readJourneys(paths, 1000, (line) => warnings.push(line))).journeys)
    found.push(journey)
  return { warnings, lines: found.sort(byStart).map(packetLine) }
}

test('every kind of step follows the schema', () => {
  const text = fileOf(onA) + fileOf(onB)
  for (const kind of Object.keys(STEPS)) expect(text).toContain(`"kind":"${kind}"`)
  for (const line of text.trim().split('\n')) expectValidLine(JSON.parse(line))
})

test('two files give the journeys of a live trace', async () => {
  const { lines, warnings } = await read(fileOf(onB), fileOf(onA))
  expect(lines).toEqual(journeys().sort(byStart).map(packetLine))
  expect(lines.map(({ verdict }) => verdict)).toEqual(['delivered', 'delivered', 'dropped', 'lost'])
  expect(warnings).toEqual([])
})

test('a file that ends early keeps its packets, and proves no loss', async () => {
  const { lines, warnings } = await read(fileOf(onA), fileOf(onB).slice(0, -20))
  expect(lines.map(({ verdict }) => verdict)).toEqual(['delivered', 'delivered', 'dropped', 'sent'])
  expect(warnings).toEqual([expect.stringContaining('ends early')])
})

test.each([
  [/is not a trace/, ['']],
  [/line 1 .* not JSON/, ['one\ntwo\n']],
  [/version is not 1/, ['null\n']],
  [/one start line/, [fileOf(onA) + fileOf(onB)]],
  [/line 2 .* invalid kind/, [fileOf(onA).replace('"lookup"', '"constructor"')]],
  [/invalid errno/, [fileOf(onA).replace('"errno":0', '"errno":-1')]],
  [/invalid worker/, [fileOf(onA).replace('"worker":0', '"worker":null')]],
  [/invalid names/, [fileOf(onA).replace('"names":{', '"names":{"::1":1,')]],
  [/invalid encapsulation/, [fileOf(onA).replace('"vxlan"', '"geneve"')]],
  [/invalid lostRecords/, [fileOf(onA).replace('"lostRecords":0', '"lostRecords":"x"')]],
  [/node a is in several files/, [fileOf(onA), fileOf(onA)]],
])('refuses other content: %s', async (message, texts) => {
  await expect(read(...texts)).rejects.toMatchObject({ code: 'usage', message: expect.stringMatching(message) })
})

test.each(SAVED_FORMS)('a trace saved %s gives the same journeys', async (_, save) => {
  expect(await read(save(fileOf(onA)))).toEqual(await read(fileOf(onA)))
})

test.each(REFUSED_ENCODINGS)('a trace saved %s is refused by that cause', async (_, save) => {
  await expect(read(save(fileOf(onA)))).rejects.toThrow('zero bytes')
})

test('an indented trace is refused with the command that undoes it', async () => {
  const indented = JSON.stringify(JSON.parse(fileOf(onA).split('\n')[0]!), null, 2)
  await expect(read(indented)).rejects.toThrow(/line 1 .* indented JSON.*jq -c/)
})

test('standard input is refused with the reason', async () => {
  await expect(readJourneys(['-'], 1000, () => {})).rejects.toThrow('read twice')
})

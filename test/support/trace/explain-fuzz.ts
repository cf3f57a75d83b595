// Feeds random and mutated packets, texts and capture files to all that `explain` runs.
import { readFileSync } from 'node:fs'
import { expect } from 'vitest'
import { hexDump, hexOf } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { loadNodeEngines } from '../../../src/cli/trace/node-engines.ts'
import {
  type Explanation,
  explainPacket,
  explanationData,
  explanationLine,
  explanationSection,
  explanationText,
} from '../../../src/tools/explain/explanation.ts'
import { subjectOfExplanation } from '../../../src/tools/explain/filter-subject.ts'
import { FIRST_HEADERS } from '../../../src/tools/explain/input.ts'
import { CaptureAnalysis } from '../../../src/tools/explain/verdict/capture-verdict.ts'
import { pageHtml } from '../../../src/tools/trace/html/html.ts'
import { ROOT } from '../rules/source-tree.ts'
import { GOLDEN_FRAMES } from '../wire/golden-frames.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { pcapOf } from '../wire/tshark.ts'
import { goldenStateDirectory } from './golden-node.ts'
import { readPackets } from './single-packets.ts'

const TERMINAL = { colour: false, unicode: true, columns: 80 }
/** Rendering every field takes most of the time, so only every so many inputs get it. */
const RENDERED_EVERY = 100
const SYNTAX = Buffer.from(' \n*:,\\"{}[]x0f7')
const FORMS: readonly ((bytes: Uint8Array) => string | Uint8Array)[] = [
  (bytes) => pcapOf([bytes]),
  (bytes) => hexDump(bytes, 0, bytes.length).join('\n'),
  (bytes) => `[${bytes.join()}]`,
  (bytes) => `"\\x${hexOf(bytes, '\\x')}"`,
  (bytes) => Buffer.from(bytes).toString('hex'),
  (bytes) => Buffer.from(bytes).toString('base64'),
]

/** Fails on any exception but a refusal with a remedy, and if an outcome never occurs. Call inside a test. */
export async function fuzzExplain(inputs: number, seed: number): Promise<void> {
  const engines = await loadNodeEngines(await goldenStateDirectory(2), () => {})
  const random = seededRandom(seed)
  const below = (limit: number) => Math.floor(random() * limit)
  const pick = <T>(list: ArrayLike<T>) => list[below(list.length)]!
  const mutated = (original: Uint8Array, reach: number, value: () => number) => {
    const bytes = Buffer.from(below(3) === 0 ? original.subarray(0, below(reach)) : original)
    for (let left = below(4); left > 0; left--) bytes[below(reach)] = value()
    return bytes
  }
  const seeds = GOLDEN_FRAMES.flatMap(({ bytes }) => [0, 14, 42, 64].map((from) => bytes.subarray(from, 200)))
  const files = seeds.flatMap((bytes) => FORMS.map((form) => Buffer.from(form(bytes))))
  const tcpdumpText = readFileSync(`${ROOT}/test/golden/captures/healthy-names.txt`)
  for (let at = 0; at < tcpdumpText.length; at += 100) files.push(tcpdumpText.subarray(at, at + 900))
  const makers = [
    () => Buffer.alloc(below(64)).map(() => below(256)),
    () => mutated(pick(seeds), 130, () => below(256)),
    (file = pick(files)) => mutated(file, file.length, () => pick(SYNTAX)),
  ]
  const outcomes = new Set<string>()
  for (let index = 0; index < inputs; index++) {
    const input = pick(makers)()
    const first = below(3) === 0 ? undefined : pick(FIRST_HEADERS)
    try {
      const analysis = new CaptureAnalysis()
      for await (const packet of readPackets([input], 'input', first)) {
        const explanation = explainPacket(packet, engines)
        check(explanation, index % RENDERED_EVERY === 0)
        outcomes.add(packet.form).add(explanation.prediction?.verdict ?? 'not-simulated')
        analysis.add(explanation, true)
      }
      if (/NaN|undefined/.test(analysis.verdict()?.text ?? '')) throw new Error('a missing value in the verdict')
    } catch (cause) {
      if (cause instanceof FlanneletteError && cause.remedy !== '') outcomes.add(cause.code)
      else throw new Error(`input ${hexOf(input)}, first header ${first}`, { cause })
    }
  }
  expect([...outcomes].sort().join(', ')).toBe(
    'base64, byte array, capture, capture-invalid, delivered, dropped, escaped string, hex digits, hex dump, not-simulated, raw bytes, sent, tcpdump text, usage',
  )
}

function check(explanation: Explanation, isRendered: boolean): void {
  const { headers, summary, hints } = explanation
  if (headers[0]?.at || headers.some(({ length }) => length < 0)) throw new Error('the headers do not cover the bytes')
  if (/NaN|undefined/.test(summary + hints)) throw new Error(`a missing value: ${summary} ${hints}`)
  if (!isRendered) return
  subjectOfExplanation(explanation)
  JSON.stringify(explanationData(explanation))
  pageHtml({ title: '', about: '', sections: [explanationSection(explanation)] })
  expect(explanationLine(explanation, TERMINAL) + explanationText(explanation, TERMINAL)).not.toMatch(/[^\P{Cc}\n]/u)
}

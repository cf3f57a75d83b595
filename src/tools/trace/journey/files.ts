// Journeys from files that `trace -o json` wrote, on one node or on several. Each file is read twice, line by line: its
// last line says for which time its nodes were traced.

import { open, stat } from 'node:fs/promises'
import { TUNNEL_HEADERS } from '../../../../dataplane/index.ts'
import { type FlanneletteError, usageError } from '../../../base/errors.ts'
import { placeholder, prefixed, sh, step, steps } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'
import { HAS_ZERO_BYTES } from '../../../base/text-input.ts'
import { readLines } from '../../../base/text-lines.ts'
import { byStart, type Coverage, type Journey, type JourneySource, journeyOf } from './journey.ts'
import { type LastLine, type PacketLine, type StartLine, tracesInLine } from './json-lines.ts'
import { JourneyMatcher } from './matcher.ts'

const RECORD_TRACE = step('Record a trace as JSON.', sh`flannelette trace -o json > ${placeholder('FILE')}`)
const REMEDY = steps(
  RECORD_TRACE,
  step('Or, if the file is pcap or pcapng, read it with explain.', sh`flannelette explain ${placeholder('FILE')}`),
)
/** Longest time by which a line precedes that of an older packet, which the writer held back. */
const DISORDER_NS = 2_000_000_000n

interface TraceFile {
  readonly path: string
  readonly coverage: Coverage[]
  names: [string, string][]
  lostRecords: number
}

/**
 * `warn` receives a line about a file that ends early; its packets up to there are used.
 * @throws FlanneletteError `usage` for a file that cannot be read or has another content
 */
export async function readJourneys(
  paths: readonly string[],
  maxDelayMs: number,
  warn: (line: string) => void,
): Promise<JourneySource> {
  const files: TraceFile[] = []
  for (const path of paths) files.push(await survey(path, warn))
  const coverage = files.flatMap((file) => file.coverage)
  const twice = coverage.find(({ node }, index) => coverage.findIndex((one) => one.node.name === node.name) < index)
  if (twice)
    throw usageError(`node ${sanitize(twice.node.name)} is in several files`, 'Give only one file for each node.')
  return {
    coverage,
    names: new Map(files.flatMap((file) => file.names)),
    lostRecords: files.reduce((sum, file) => sum + file.lostRecords, 0),
    journeys: files.length === 1 ? journeysIn(files[0]!) : merged(files, new JourneyMatcher(coverage, maxDelayMs)),
  }
}

async function survey(path: string, warn: (line: string) => void): Promise<TraceFile> {
  const file: TraceFile = { path, coverage: [], names: [], lostRecords: 0 }
  let lastType = ''
  const types = mapLines(path, (line) => {
    if ((line.type === 'start') !== (lastType === '')) throw new Error('a trace has one start line, at its beginning')
    if (line.type === 'start') {
      file.names = Object.entries(line.names)
      if (file.names.some(([, name]) => typeof name !== 'string')) throw new Error('invalid names')
      for (const { addresses, ...node } of line.nodes) {
        if (!Object.hasOwn(TUNNEL_HEADERS, node.encapsulation)) throw new Error('invalid encapsulation')
        const span = { sinceNs: 0n, untilNs: 0n, stalls: [] }
        file.coverage.push({ node, addresses: [...addresses], ...span, selection: line.selection })
      }
    } else if (line.type === 'end') {
      if (!Number.isSafeInteger(line.lostRecords)) throw new Error('invalid lostRecords')
      file.lostRecords = line.lostRecords
      for (const [index, traced] of file.coverage.entries()) {
        traced.sinceNs = BigInt(line.spans[index]!.sinceNs)
        traced.untilNs = BigInt(line.spans[index]!.untilNs)
        for (const { sinceNs, untilNs } of line.spans[index]!.stalls ?? []) {
          traced.stalls.push({ sinceNs: BigInt(sinceNs), untilNs: BigInt(untilNs) })
        }
      }
    }
    return [line.type]
  })
  for await (const type of types) lastType = type
  if (lastType === '') throw usageError(`${path} is not a trace`, REMEDY)
  if (lastType !== 'end') warn(`${path} ends early: packets that it lacks are not reported as lost`)
  return file
}

function journeysIn({ path, coverage }: TraceFile): AsyncGenerator<Journey> {
  const nodes = coverage.map(({ node }) => node)
  return mapLines(path, (line): Journey[] => {
    if (line.type !== 'packet') return []
    const [first, ...arrivals] = tracesInLine(line, nodes)
    if (first === undefined) throw new Error('a packet without traces')
    return [journeyOf([first, ...arrivals], line.verdict === 'lost')]
  })
}

/** Feeds the matcher from all files, always from the one with the oldest packet. */
async function* merged(files: readonly TraceFile[], matcher: JourneyMatcher): AsyncGenerator<Journey> {
  const heads = new Map<AsyncGenerator<Journey>, Journey>()
  const readNext = async (reader: AsyncGenerator<Journey>) => {
    const next = await reader.next()
    if (next.done) heads.delete(reader)
    else heads.set(reader, next.value)
  }
  try {
    for (const file of files) await readNext(journeysIn(file))
    while (heads.size > 0) {
      const [reader, { traces }] = [...heads].reduce((a, b) => (byStart(a[1], b[1]) <= 0 ? a : b))
      yield* matcher.advance(traces[0].timeNs - DISORDER_NS)
      yield* traces.flatMap((trace) => matcher.add(trace))
      await readNext(reader)
    }
    yield* matcher.end()
  } finally {
    for (const reader of heads.keys()) await reader.return(undefined)
  }
}

/** Ignores a last line that is not JSON: the writer was killed within it. */
async function* mapLines<T>(path: string, map: (line: StartLine | PacketLine | LastLine) => T[]): AsyncGenerator<T> {
  const handle = await openRegular(path)
  let failure: FlanneletteError | null = null
  try {
    for await (const { number, text } of readLines(handle.createReadStream({ autoClose: false }), path, 'traceLine')) {
      if (text.trim() === '') continue
      if (failure !== null) throw failure
      try {
        const line = JSON.parse(text)
        if (line?.version !== 1) throw new Error('its version is not 1')
        yield* map(line)
      } catch (error) {
        const cause = error instanceof SyntaxError ? whyNotJson(text) : sanitize((error as Error).message)
        failure = usageError(`line ${number} of ${path} is not part of a trace: ${cause}`, REMEDY)
        if (!(error instanceof SyntaxError)) throw failure
      }
    }
  } finally {
    await handle.close()
  }
}

function whyNotJson(text: string): string {
  if (text.trim() === '{') return 'it is indented JSON, and a trace has one object in each line (jq -c)'
  return text.includes('\0') ? HAS_ZERO_BYTES : 'it is not JSON'
}

async function openRegular(path: string) {
  if (path === '-')
    throw usageError(
      'cannot read a trace from standard input, because the trace must be read twice',
      'Save the trace to a file, and give the name of that file.',
    )
  try {
    if (!(await stat(path)).isFile()) throw new Error('it is not a regular file')
    return await open(path)
  } catch (error) {
    throw usageError(
      `cannot read ${path}: ${(error as Error).message}`,
      steps('Check the path.', prefixed('If you have no trace file yet, ', RECORD_TRACE)),
    )
  }
}

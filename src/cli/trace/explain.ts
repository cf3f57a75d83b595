// `flannelette explain [INPUT]`: dissects a capture file or pasted bytes. It needs neither a daemon nor root.
import { once } from 'node:events'
import { createReadStream, existsSync } from 'node:fs'
import { basename } from 'node:path'
import { Option } from 'commander'
import type { Layer } from '../../../dataplane/index.ts'
import { checkCount } from '../../base/check-count.ts'
import { EXIT, usageError } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { pluralize, sanitize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import {
  type Explanation,
  explainPacket,
  explanationData,
  explanationLine,
  explanationSection,
  explanationText,
} from '../../tools/explain/explanation.ts'
import { subjectOfExplanation } from '../../tools/explain/filter-subject.ts'
import { FIRST_HEADERS } from '../../tools/explain/first-header.ts'
import { readPackets } from '../../tools/explain/input.ts'
import { compileFilter, type FilterOptions } from '../../tools/trace/filter/trace-filter.ts'
import { writePage } from '../../tools/trace/html/html.ts'
import { JOURNEY_VERDICTS } from '../../tools/trace/journey/journey.ts'
import { wholeNumber } from '../option-values.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { loadNodeEngines } from './node-engines.ts'

interface Flags extends FilterOptions {
  readonly verbose?: true
  readonly packet?: number
  readonly count?: number
  readonly layer?: Layer
  readonly simulate?: true
  readonly stateDir?: string
  readonly html?: string
  readonly output: OutputForm
}

interface Input {
  readonly name: string
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
}

/** A page, JSON and YAML are built in memory; text is a stream. */
const MAX_DOCUMENT_PACKETS = 500

/** `exit` receives the code. */
export function explainCommand(output: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('explain')
    .description('explain a capture file or pasted hex: every field, who wrote it, and what is wrong')
    .example('flannelette explain', 'paste a dump, then press Ctrl-D')
    .example('flannelette explain eth0.pcap --packet 7 --html packet.html', 'one packet, also as a page')
    .example("flannelette explain eth0.pcap --inner 'tcp port 80' --simulate", 'what this node does with these packets')
    .exitCodes({ failed: 'no packet matches, or the capture is damaged', usage: 'wrong usage, or unreadable input' })
    .argument('[input...]', 'a file, or the bytes as text (default: standard input)')
    .option('-v, --verbose', 'print every field of the packets in a capture, not one line each')
    .option('--packet <n>', 'only the packet with this number, from 1; implies -v', wholeNumber)
    .option('-c, --count <n>', 'stop after this many packets', wholeNumber)
    .option('--inner <expression>', 'pcap-filter(7) for the inner packet, or for a packet without a tunnel')
    .option('--outer <expression>', 'pcap-filter(7) for the outer packet')
    .addOption(
      new Option('--verdict <verdict>', 'verdict of the simulation, or else of the trace that wrote the file').choices(
        JOURNEY_VERDICTS,
      ),
    )
    .option('--peer <addresses>', 'only packets to or from these public addresses, separated by commas')
    .option('--reason <names>', 'drop reasons, separated by commas')
    .addOption(new Option('--layer <name>', 'the first header, in place of the guess').choices(FIRST_HEADERS))
    .option('--simulate', 'show what this node would do with each packet; sends nothing')
    .option('--state-dir <path>', 'state directory of the node, or a copy of it; implies --simulate')
    .option('--html <file>', 'also write one self-contained page')
    .outputForms()
    .note(`A page, JSON and YAML hold at most ${MAX_DOCUMENT_PACKETS} packets.`)
    .action(async (words: string[], flags: Flags) => exit(await explain(words, flags, output)))
}

async function explain(words: readonly string[], flags: Flags, output: Writers): Promise<number> {
  checkCount('--count', flags.count ?? 1, 1, 999_999_999)
  checkCount('--packet', flags.packet ?? 1, 1, 999_999_999)
  const notify = (text: string) => output.err(paragraph(text, terminalOf(process.stderr)))
  const terminal = terminalOf(process.stdout)
  const input = inputOf(words, notify)
  const document: Explanation[] = []
  let count = 0
  let complete = false
  try {
    for await (const explanation of selected(input, flags, notify)) {
      if (document.length === MAX_DOCUMENT_PACKETS) {
        notify(
          `stopped after ${count} packets, the most that a document holds; select packets with --inner or --packet`,
        )
        return EXIT.ok
      }
      if (flags.html !== undefined || flags.output !== 'text') document.push(explanation)
      const gap = count++ === 0 ? '' : '\n'
      if (flags.output !== 'text') continue
      const isDetailed = flags.verbose || flags.packet !== undefined || explanation.captured === null
      output.out(isDetailed ? gap + explanationText(explanation, terminal) : explanationLine(explanation, terminal))
      if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain')
    }
    complete = true
  } finally {
    // A damaged capture still yields the packets before the damage.
    if (flags.output !== 'text' && (complete || count > 0)) {
      output.out(resultText(flags.output, { complete, packets: document.map(explanationData) }))
    }
    if (flags.html !== undefined && count > 0) {
      const about = `${complete ? '' : 'The first '}${pluralize(count, 'packet')}. Point at a byte to see its field, or at a field to see its bytes.`
      writePage(flags.html, {
        title: `Packets of ${basename(input.name)}`,
        about,
        sections: document.map(explanationSection),
      })
    }
  }
  return count > 0 ? EXIT.ok : EXIT.failed
}

async function* selected(
  { chunks, name }: Input,
  flags: Flags,
  notify: (text: string) => void,
): AsyncGenerator<Explanation> {
  const filter = await compileFilter(flags)
  const engines = flags.simulate || flags.stateDir !== undefined ? await loadNodeEngines(flags.stateDir, notify) : []
  let read = 0
  let matched = 0
  let hasVerdicts = false
  for await (const packet of readPackets(chunks, name, flags.layer)) {
    if (++read < (flags.packet ?? 0)) continue
    const explanation = explainPacket(packet, engines)
    const subject = subjectOfExplanation(explanation)
    hasVerdicts ||= subject.verdict !== null
    if (filter.matches(subject)) {
      matched++
      yield explanation
    }
    if (matched === flags.count || read === flags.packet) break
  }
  if (matched === 0) notify(`read ${pluralize(read, 'packet')} of ${name}; none matches`)
  if ((flags.verdict ?? flags.reason) !== undefined && !hasVerdicts) {
    notify('these packets have no recorded verdict; add --simulate to select by what a node would do')
  }
}

function inputOf(words: readonly string[], notify: (text: string) => void): Input {
  const [path = '-'] = words
  const isFile = path === '-' || existsSync(path) || /^[\w./~-]*\.\w+$|^\/\w+\/[\w./-]*$/.test(path)
  if (!isFile) return { name: 'the command line', chunks: [Buffer.from(words.join(' '))] }
  if (words.length > 1)
    throw usageError('explain reads one file', 'give a filter with --inner, or join files with mergecap')
  if (path !== '-') return { name: path, chunks: chunksOfFile(path) }
  if (process.stdin.isTTY) notify('Paste the bytes, then press Ctrl-D on an empty line.')
  return { name: 'standard input', chunks: process.stdin }
}

async function* chunksOfFile(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(path)
  } catch (error) {
    throw usageError(`cannot read ${sanitize(path)}: ${(error as Error).message}`, 'check the path and its permissions')
  }
}

// `flannelette bench`: measures dataplanes side by side, serves a measurement of another host, and compares results.

import { Option } from 'commander'
import { writeFileAtomically, writingProblem } from '../base/atomic-file.ts'
import { checkCount } from '../base/check-count.ts'
import { EXIT, FlanneletteError, usageError } from '../base/errors.ts'
import { InputTooLargeError } from '../base/input-limits.ts'
import { shellCommand } from '../base/shell-command.ts'
import { eraseLine } from '../base/standard-streams.ts'
import { terminalOf } from '../base/terminal.ts'
import { jsonText, withPort } from '../base/text.ts'
import { readTextFile } from '../base/text-input.ts'
import { JsonProblem, parsePlainJson } from '../config/json-document.ts'
import { isInstalled, MissingProgramError } from '../host/command.ts'
import { isRoot } from '../host/user-namespace.ts'
import { resultChart } from '../lab/bench/chart.ts'
import { CONTESTANTS } from '../lab/bench/contestants.ts'
import { isMatch, LOADS, type MatchFlags, matchFields, matchSettings } from '../lab/bench/match.ts'
import { MEASURE_NAMES } from '../lab/bench/measures.ts'
import { OTHER_OVERLAYS } from '../lab/bench/peers/replace-daemons.ts'
import { type BenchSelection, planBench } from '../lab/bench/plan.ts'
import { type BenchServer, serveBench } from '../lab/bench/remote.ts'
import {
  compareResults,
  comparisonSections,
  type ReportSection,
  resultSections,
  sectionsMarkdown,
  sectionsText,
} from '../lab/bench/report.ts'
import { type BenchResult, isWholeResult } from '../lab/bench/result.ts'
import { runBench } from '../lab/bench/run.ts'
import { UNDERLAY_KINDS } from '../lab/plan.ts'
import {
  listOf,
  parseBuild,
  parseCongestion,
  parseMeasures,
  parsePair,
  parsePeer,
  parseServer,
  parseVariant,
  someOf,
} from './bench-values.ts'
import { interruption } from './interruption.ts'
import { parseDuration, wholeNumber } from './option-values.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, type ResultData, resultText, type Writers } from './usage/result.ts'

type Form = OutputForm | 'markdown'

interface Flags extends BenchSelection, MatchFlags {
  readonly rounds: number
  /** Milliseconds. */
  readonly time: number
  readonly save?: string | false
  readonly output: Form
}

/** Without a terminal, progress is one line in this time. */
const PROGRESS_MS = 10_000

export function benchCommand(output: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('bench')
    .description('measure kernel VXLAN and flannelette side by side')
    .example('flannelette bench', 'measure the standard set, in about 30 minutes')
    .example('flannelette bench --measure apps', 'compare nginx and redis, in about 3 minutes')
    .example('flannelette bench --measure tcp', 'compare one TCP stream, in half a minute')
    .note('Without a command it runs `bench run`; `flannelette bench run --help` lists the flags.')
    .addCommand(runCommand(output, exit), { isDefault: true })
    .addCommand(serveCommand(output))
    .addCommand(compareCommand(output))
}

function runCommand(output: Writers, exit: (code: number) => void): CliCommand {
  const between = new Option(
    '--between <host:port,...>',
    'measure from this host to `bench serve`, without labs; the address on the underlay first',
  )
  return new CliCommand('run')
    .description('build a lab for each contestant, measure them in turn, and write JSON, Markdown and a chart')
    .addOption(someOf('--contestant <names>', 'what forwards, the baseline first', Object.keys(CONTESTANTS)))
    .option(
      '--variant <name=flags>',
      'add flannelette with these flags of `run`; a contestant may precede the flags; repeatable',
      parseVariant,
    )
    .option(
      '--build <name=folder>',
      'add the flannelette of another clone or package; a contestant may precede the folder, and flags may follow; repeatable',
      parseBuild,
    )
    .option(
      '--peer <names>',
      `add other overlays, each as NAME or NAME=PROGRAM: ${Object.keys(OTHER_OVERLAYS).join(', ')}`,
      listOf(parsePeer),
    )
    .option(
      '--measure <names>',
      `what is measured: ${MEASURE_NAMES.join(', ')}; apps for http-1k to tcp-ping, clients for postgres-1 to redis-4k, or all`,
      parseMeasures,
    )
    .option(
      '--congestion <algorithm>',
      "TCP's congestion control in the labs, by default that of the machine",
      parseCongestion,
    )
    .addOption(someOf('--underlay <kinds>', 'offloads of the link', UNDERLAY_KINDS))
    .addOption(someOf('--family <families>', 'addresses of pods and hosts, by default ipv4', ['ipv4', 'ipv6']))
    .option('--mtu <bytes,...>', 'MTU of the link, by default 1500', listOf(wholeNumber))
    .addOption(
      between
        .argParser(listOf(parseServer))
        .conflicts(['contestant', 'variant', 'build', 'peer', 'underlay', 'family', 'mtu', 'congestion']),
    )
    .option('--rounds <count>', 'rounds after the warm-up', wholeNumber, 5)
    .addOption(
      new Option('-t, --time <duration>', 'length of a round, in whole seconds')
        .argParser(parseDuration)
        .default(2000, '2s'),
    )
    .option('--save <path>', 'write PATH.json, PATH.md and PATH.svg; by default bench-DATE')
    .option('--no-save', 'write no files')
    .addOption(someOf('--load <loads>', 'as --measure', Object.keys(LOADS)).hideHelp().conflicts('measure'))
    .addOption(new Option('--match <pair>').argParser(parsePair).hideHelp().conflicts(['contestant', 'between']))
    .addOption(
      new Option('--seconds <seconds>')
        .argParser((text) => parseDuration(text) / 1000)
        .hideHelp()
        .conflicts('time'),
    )
    .outputForms('markdown')
    .note(
      'Lists have commas. With --contestant, --variant, --measure or --underlay, every combination is measured in place of the standard set; the defaults are then kernel,ours and tcp and wire. Labs need root.',
    )
    .example('flannelette bench run --peer ovs,nebula', 'add Open vSwitch, and an overlay that encrypts')
    .example('flannelette bench run --measure tcp,rtt --variant two=--workers=2', 'find out what a flag gains')
    .example(
      'flannelette bench run --between 192.0.2.2:5300,10.244.2.0:5300',
      'measure underlay and overlay of two hosts',
    )
    .exitCodes({
      ok: 'everything was measured',
      failed: 'a part could not be measured',
      notPermitted: 'not root',
    })
    .action(async (flags: Flags) =>
      exit(await measure(isMatch(flags) ? { ...flags, ...matchSettings(flags) } : flags, output)),
    )
}

async function measure(flags: Flags, output: Writers): Promise<number> {
  const { rounds, congestion, save = `bench-${new Date().toISOString().replace(/:|\.\d+/g, '')}` } = flags
  const seconds = flags.time / 1000
  checkCount('--rounds', rounds, 1, 100)
  checkCount('--time', seconds, 1, 600)
  for (const bytes of flags.mtu ?? []) checkCount('--mtu', bytes, 1400, 9216)
  const leftOut: string[] = []
  const plan = planBench(flags, (line) => leftOut.push(line))
  const problem = save === false ? null : writingProblem(`${save}.json`)
  if (problem !== null) throw usageError(`cannot write ${save}.json: ${problem}`, 'name another path with --save')
  if (flags.between === undefined && !isRoot()) {
    const message = 'a benchmark needs root: in a user namespace the socket buffers are too small for true figures'
    throw new FlanneletteError('not-permitted', message, { remedy: 'run it as root' })
  }
  requirePrograms(flags.peer?.flatMap(({ name, program }) => [program, 'ping', ...OTHER_OVERLAYS[name].needs]))
  const command = shellCommand('flannelette', ...process.argv.slice(2))
  const { clear, ...lines } = progressLines(output)
  for (const line of leftOut) lines.warn(line)
  const options = { rounds, seconds, congestion, command, signal: interruption(), ...lines }
  const result = await runBench(plan, options).finally(clear)
  if (result.entries.length === 0) return EXIT.failed
  const sections = resultSections(result)
  output.out(formatted(flags.output, isMatch(flags) ? { ...result, ...matchFields(result) } : result, sections))
  if (save !== false) {
    const files = { json: jsonText(result), md: sectionsMarkdown(sections), svg: resultChart(result) }
    for (const [ending, content] of Object.entries(files)) {
      writeFileAtomically(`${save}.${ending}`, content, { mode: 0o644, durable: false })
    }
    output.err(`wrote ${save}.json, .md and .svg\n`)
  }
  return result.failures.length === 0 ? EXIT.ok : EXIT.failed
}

function serveCommand(output: Writers): CliCommand {
  return new CliCommand('serve')
    .description('receive the load of `bench --between` from another host, until Ctrl-C')
    .argument('<address:port>', 'where to listen', parseServer)
    .note(
      'The load uses TCP ports 5301-5306 and UDP ports 5301-5364. Like iperf3, it serves any client: use it in a trusted network.',
    )
    .example('flannelette bench serve 0.0.0.0:5300', 'listen on underlay and overlay')
    .example('flannelette bench serve 10.244.2.0:5300', 'listen on the overlay only')
    .action((at: BenchServer) => {
      requirePrograms()
      return serveBench(at, interruption(), () => output.err(`listening on ${withPort(at.host, at.port)}\n`))
    })
}

function compareCommand(output: Writers): CliCommand {
  return new CliCommand('compare')
    .description('print two results side by side')
    .argument('<a>', 'JSON file of the earlier run')
    .argument('<b>', 'JSON file of the later run')
    .outputForms('markdown')
    .example('flannelette bench compare before.json after.json', 'print what has changed')
    .example('flannelette bench compare before.json after.json -o markdown', 'print it for a pull request')
    .action((first: string, second: string, flags: { output: Form }) => {
      const a = readResult(first)
      const b = readResult(second)
      const rows = compareResults(a, b)
      if (rows.length === 0)
        throw usageError('the results have no measurement in common', 'run both with the same flags')
      output.out(formatted(flags.output, { rows }, comparisonSections(a, b)))
    })
}

function readResult(path: string): BenchResult {
  const remedy = 'name a JSON file that `flannelette bench` has written'
  try {
    const result = parsePlainJson(readTextFile(path, 'benchResult')) as BenchResult
    resultSections(result) // fails if a part is missing
    if (isWholeResult(result)) return result
  } catch (error) {
    if (error instanceof InputTooLargeError) throw error
    if (error instanceof JsonProblem) throw usageError(`${path} is not JSON: ${error.message}`, remedy)
    const { code } = error as NodeJS.ErrnoException
    if (code !== undefined) throw usageError(`cannot read ${path}: ${code}`, remedy)
  }
  throw usageError(`${path} is not a result of version 1`, remedy)
}

function formatted(form: Form, data: ResultData, sections: readonly ReportSection[]): string {
  if (form === 'markdown') return sectionsMarkdown(sections)
  return resultText(form, data, sectionsText(sections, terminalOf(process.stdout)))
}

function requirePrograms(more: readonly string[] = []): void {
  for (const program of ['ip', 'ethtool', 'iperf3', ...more]) {
    if (!isInstalled(program)) throw new MissingProgramError(program)
  }
}

/** A terminal gets one line that is rewritten. */
function progressLines({ err }: Writers) {
  const isRewritten = process.stderr.isTTY && process.env.TERM !== 'dumb'
  const clear = () => void (isRewritten && eraseLine(process.stderr))
  let printedAt = -Infinity
  return {
    clear,
    warn(line: string) {
      clear()
      err(`${line}\n`)
    },
    progress(line: string) {
      clear()
      if (isRewritten) return err(line.slice(0, (process.stderr.columns || 80) - 1))
      if (performance.now() - printedAt < PROGRESS_MS) return
      printedAt = performance.now()
      err(`${line}\n`)
    },
  }
}

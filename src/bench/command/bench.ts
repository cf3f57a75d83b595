// `flannelette bench`: its commands, and the flags of a run.
import { Option } from 'commander'
import { usageError } from '../../base/errors.ts'
import { InputTooLargeError } from '../../base/input-limits.ts'
import { fileProblem } from '../../base/own-file.ts'
import { NotTextError, readTextFile } from '../../base/text-input.ts'
import { CliCommand } from '../../command/command.ts'
import { parseDuration, wholeNumber } from '../../command/option-values.ts'
import type { Writers } from '../../command/result.ts'
import { JsonProblem, parsePlainJson } from '../../config/json-document.ts'
import { UNDERLAY_KINDS } from '../../learn/lab/plan.ts'
import { CONTESTANTS } from '../contestants.ts'
import { MEASURE_NAMES } from '../measures.ts'
import { OTHER_OVERLAYS } from '../peers/replace-daemons.ts'
import { compareResults, comparisonSections, resultSections } from '../report.ts'
import { type BenchResult, isWholeResult } from '../result.ts'
import { type BenchFlags, measureAndReport } from './measure.ts'
import { type BenchForm, formatReport } from './output.ts'
import { benchServeCommand } from './serve.ts'
import {
  listOf,
  parseBuild,
  parseCongestion,
  parseMeasures,
  parsePeer,
  parseTunnelServer,
  parseVariant,
  someOf,
} from './values.ts'

const LAB_FLAGS = ['contestant', 'variant', 'build', 'peer', 'underlay', 'family', 'mtu', 'congestion']

export function benchCommand(output: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('bench')
    .description('measure kernel VXLAN and flannelette side by side')
    .example('flannelette bench --measure short', 'compare them on this machine, in two minutes')
    .example('flannelette bench serve', 'compare them between two machines')
    .example('flannelette bench', 'measure the standard set, in about 30 minutes')
    .note('Without a command it runs `bench run`; `flannelette bench run --help` lists the flags.')
    .addCommand(runCommand(output, exit), { isDefault: true })
    .addCommand(benchServeCommand(output))
    .addCommand(benchCompareCommand(output))
}

function runCommand(output: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('run')
    .description('build a lab for each contestant, measure them in turn, and write JSON, Markdown and a chart')
    .addOption(
      someOf('--contestant <names>', 'the dataplanes to compare, the baseline first', Object.keys(CONTESTANTS)),
    )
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
      `what is measured: ${MEASURE_NAMES.join(', ')}; apps for http-1k to tcp-ping, clients for postgres-1 to redis-4k; or short, the default with --to; or all`,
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
      new Option('--to <host:port>', 'build both tunnels to `bench serve`, and measure them with the bare link')
        .argParser(parseTunnelServer)
        .conflicts(LAB_FLAGS),
    )
    .option('--secret <secret>', 'the secret that the server printed; needed with --to')
    .option('--rounds <count>', 'rounds after the warm-up', wholeNumber, 5)
    .addOption(
      new Option('-t, --time <duration>', 'length of a round, in whole seconds; 1s in the short set')
        .argParser(parseDuration)
        .default(2000, '2s'),
    )
    .option('--save <path>', 'write PATH.json, PATH.md and PATH.svg; by default bench-DATE')
    .option('--no-save', 'write no files')
    .outputForms('markdown')
    .note(
      'Separate list items with commas. With --contestant, --variant, --measure or --underlay, every combination is measured in place of the standard set; the defaults are then kernel,ours and tcp and wire. Labs need root.',
    )
    .example('flannelette bench run --peer ovs,nebula', 'add Open vSwitch, and an overlay that encrypts')
    .example('flannelette bench run --measure tcp,rtt --variant two=--workers=2', 'find out what a flag gains')
    .exitCodes({
      ok: 'everything was measured',
      failed: 'a part could not be measured',
      notPermitted: 'not root',
    })
    .action(async (flags: BenchFlags, command: CliCommand) => {
      exit(await measureAndReport(flags, (name) => command.getOptionValueSource(name) === 'cli', output))
    })
}

function benchCompareCommand(output: Writers): CliCommand {
  return new CliCommand('compare')
    .description('print two results side by side')
    .argument('<a>', 'JSON file of the earlier run')
    .argument('<b>', 'JSON file of the later run')
    .outputForms('markdown')
    .example('flannelette bench compare before.json after.json', 'print what has changed')
    .example('flannelette bench compare before.json after.json -o markdown', 'print it for a pull request')
    .action((first: string, second: string, flags: { output: BenchForm }) => {
      const a = readResult(first)
      const b = readResult(second)
      const rows = compareResults(a, b)
      if (rows.length === 0)
        throw usageError('the results have no measurement in common', 'Run both benchmarks with the same flags.')
      output.out(formatReport(flags.output, { rows }, comparisonSections(a, b)))
    })
}

function readResult(path: string): BenchResult {
  const remedy = 'Give a JSON file that `flannelette bench --save` has written.'
  try {
    const result = parsePlainJson(readTextFile(path, 'benchResult')) as BenchResult
    resultSections(result) // fails if a part is missing
    if (isWholeResult(result)) return result
  } catch (error) {
    if (error instanceof InputTooLargeError || error instanceof NotTextError) throw error
    if (error instanceof JsonProblem) throw usageError(`${path} is not JSON: ${error.message}`, remedy)
    const { code } = error as NodeJS.ErrnoException
    if (code !== undefined) throw usageError(`cannot read ${path}: ${fileProblem(error)}`, remedy)
  }
  throw usageError(`${path} is not a result of a benchmark in format version 1`, remedy)
}

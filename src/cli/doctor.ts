// `flannelette doctor`: checks this host, reports problems with their remedies, and changes nothing.
import { EXIT, usageError } from '../base/errors.ts'
import { terminalOf } from '../base/terminal.ts'
import { DEFAULT_STATE_DIRECTORY, DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { writeBundle } from '../doctor/bundle.ts'
import { examine } from '../doctor/checks/all.ts'
import { DEFAULT_CNI_DIRECTORY, gatherFacts } from '../doctor/gather.ts'
import { selectDaemon } from '../instances/registry.ts'
import { currentLabHost } from '../lab/lab-state.ts'
import { bundleText, type DoctorReport, doctorData, doctorText, summaryOf } from './doctor-output.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText } from './usage/result.ts'

interface Flags {
  readonly verbose: boolean
  readonly strict: boolean
  readonly preflight: boolean
  readonly peers: boolean
  readonly bundle?: string
  readonly logFile?: string
  readonly stateDir?: string
  readonly subnetFile?: string
  readonly cniDir: string
  readonly output: OutputForm
}

/** `exit` receives the code. */
export function doctorCommand(exit: (code: number) => void): CliCommand {
  return new CliCommand('doctor')
    .description('check this host: kernel, daemon, lease, underlay, routes, firewall, pods; nothing is changed')
    .example('flannelette doctor', 'find what is wrong on this host, and what to do')
    .example('flannelette doctor --preflight', 'check a host before the first start')
    .example(
      'flannelette doctor --peers --bundle trouble.tar.gz',
      'probe every peer, and pack a report without secrets',
    )
    .exitCodes({ ok: 'nothing is wrong', failed: 'an error was found; with --strict also a warning' })
    .option('-v, --verbose', 'also print checks that passed, and those that could not be done', false)
    .option('--strict', 'exit code 1 also for warnings', false)
    .option('--preflight', 'check only what a start needs from this host; needs no daemon', false)
    .option('--peers', 'probe every peer through the underlay and the tunnel', false)
    .option('--bundle <file>', 'pack report, state, logs and dumps into a .tar.gz; secrets are masked')
    .option('--log-file <file>', "the daemon's log, for the bundle, when journalctl does not have it")
    .option('--state-dir <path>', `state directory of the daemon (default: ${DEFAULT_STATE_DIRECTORY})`)
    .option('--subnet-file <path>', `subnet file that CNI plugins read (default: ${DEFAULT_SUBNET_FILE})`)
    .option('--cni-dir <path>', 'directory of the CNI configs', DEFAULT_CNI_DIRECTORY)
    .outputForms()
    .action(async (flags: Flags) => exit(await doctor(flags)))
}

async function doctor(flags: Flags): Promise<number> {
  const { preflight } = flags
  if (preflight && flags.peers) throw usageError('--preflight probes no peers', 'leave out --preflight or --peers')
  const labHost = currentLabHost()
  const selected = flags.stateDir === undefined && labHost === null ? await selectDaemon() : null
  if (selected !== null && selected.notice !== '') process.stderr.write(`${selected.notice}\n`)
  const facts = await gatherFacts({
    stateDirectory: flags.stateDir ?? labHost?.stateDirectory ?? selected?.stateDirectory ?? DEFAULT_STATE_DIRECTORY,
    subnetFile: flags.subnetFile ?? labHost?.subnetFile ?? selected?.subnetFile ?? DEFAULT_SUBNET_FILE,
    cniDirectory: flags.cniDir,
    askEveryPeer: flags.peers,
    preflight,
  })
  const report: DoctorReport = {
    at: new Date(facts.now).toISOString(),
    findings: examine(facts, { preflight }),
    peers: flags.peers ? (facts.peerMatrix?.rows ?? []) : null,
    strict: flags.strict,
  }
  const terminal = terminalOf(process.stdout)
  process.stdout.write(resultText(flags.output, doctorData(report), doctorText(report, terminal, flags.verbose)))
  if (flags.bundle !== undefined) {
    const files = await writeBundle({
      path: flags.bundle,
      facts,
      report: {
        text: doctorText(report, { colour: false, unicode: true }, true),
        json: resultText('json', doctorData(report)),
      },
      logFile: flags.logFile ?? labHost?.log,
      cniDirectory: flags.cniDir,
    })
    process.stderr.write(bundleText(flags.bundle, files))
  }
  return summaryOf(report).healthy ? EXIT.ok : EXIT.failed
}

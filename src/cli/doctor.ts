// `flannelette doctor`: checks this host, reports problems with their remedies, and changes nothing.
import { Command } from 'commander'
import { EXIT } from '../base/errors.ts'
import { terminalOf } from '../base/table.ts'
import { DEFAULT_STATE_DIRECTORY, DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { writeBundle } from '../doctor/bundle.ts'
import { examine } from '../doctor/checks/all.ts'
import { DEFAULT_CNI_DIRECTORY, gatherFacts } from '../doctor/gather.ts'
import { selectDaemon } from '../instances/registry.ts'
import { currentLabHost } from '../lab/lab-state.ts'
import { bundleText, type DoctorReport, doctorJson, doctorText, summaryOf } from './doctor-output.ts'
import { outputOption } from './option-values.ts'

const EXAMPLES = `Examples:
  flannelette doctor                            what is wrong on this host, and what to do
  flannelette doctor -v                         everything that was checked
  flannelette doctor --peers                    probe every peer: underlay, tunnel, sizes
  flannelette doctor --bundle trouble.tar.gz    all of it in one file to send, without secrets

`

const EXITS = `
Exit codes: 0 nothing is wrong, 1 something is (with --strict also for warnings), 2 wrong usage
`

interface Flags {
  readonly verbose: boolean
  readonly strict: boolean
  readonly peers: boolean
  readonly bundle?: string
  readonly logFile?: string
  readonly stateDir?: string
  readonly subnetFile?: string
  readonly cniDir: string
  readonly output: 'text' | 'json'
}

/** `exit` receives the code. */
export function doctorCommand(exit: (code: number) => void): Command {
  return new Command('doctor')
    .description('check this host: kernel, daemon, lease, underlay, routes, firewall, pods; nothing is changed')
    .addHelpText('beforeAll', EXAMPLES)
    .addHelpText('after', EXITS)
    .option('-v, --verbose', 'also print checks that passed, and those that could not be done', false)
    .option('--strict', 'exit code 1 also for warnings', false)
    .option('--peers', 'probe every peer through the underlay and the tunnel', false)
    .option('--bundle <file>', 'pack report, state, logs and dumps into a .tar.gz; secrets are masked')
    .option('--log-file <file>', "the daemon's log, for the bundle, when journalctl does not have it")
    .option('--state-dir <path>', `state directory of the daemon (default: "${DEFAULT_STATE_DIRECTORY}")`)
    .option('--subnet-file <path>', `subnet file that CNI plugins read (default: "${DEFAULT_SUBNET_FILE}")`)
    .option('--cni-dir <path>', 'directory of the CNI configs', DEFAULT_CNI_DIRECTORY)
    .addOption(outputOption())
    .action(async (flags: Flags) => exit(await doctor(flags)))
}

async function doctor(flags: Flags): Promise<number> {
  const labHost = currentLabHost()
  const selected = flags.stateDir === undefined && labHost === null ? await selectDaemon() : null
  if (selected !== null && selected.notice !== '') process.stderr.write(`${selected.notice}\n`)
  const facts = await gatherFacts({
    stateDirectory: flags.stateDir ?? labHost?.stateDirectory ?? selected?.stateDirectory ?? DEFAULT_STATE_DIRECTORY,
    subnetFile: flags.subnetFile ?? labHost?.subnetFile ?? selected?.subnetFile ?? DEFAULT_SUBNET_FILE,
    cniDirectory: flags.cniDir,
    askEveryPeer: flags.peers,
  })
  const report: DoctorReport = {
    at: new Date(facts.now).toISOString(),
    findings: examine(facts),
    peers: flags.peers ? (facts.peerMatrix?.rows ?? []) : null,
    strict: flags.strict,
  }
  const terminal = terminalOf(process.stdout)
  if (flags.output === 'json') process.stdout.write(doctorJson(report))
  else process.stdout.write(doctorText(report, terminal, flags.verbose))
  if (flags.bundle !== undefined) {
    const files = await writeBundle({
      path: flags.bundle,
      facts,
      report: { text: doctorText(report, { colour: false, unicode: true }, true), json: doctorJson(report) },
      logFile: flags.logFile ?? labHost?.log,
      cniDirectory: flags.cniDir,
    })
    process.stderr.write(bundleText(flags.bundle, files))
  }
  return summaryOf(report).healthy ? EXIT.ok : EXIT.failed
}

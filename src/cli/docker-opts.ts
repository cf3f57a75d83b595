// `flannelette docker-opts`: writes Docker options like mk-docker-opts.sh of flannel, with its flags.

import { statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { isDirectory } from '../base/directories.ts'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { InputTooLargeError } from '../base/input-limits.ts'
import { fileProblem, kindAt, readRegularFile } from '../base/own-file.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { NotTextError, readTextFile } from '../base/text-input.ts'
import { CliCommand } from '../command/command.ts'
import { type OutputForm, resultText } from '../command/result.ts'
import { DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { type RouteInfo, showJson } from '../host/ip.ts'
import { dockerOptions, routeToSubnet } from '../model/state/docker-options.ts'
import { withoutOptions } from '../model/state/options-in-subnet-file.ts'
import { nodeFile } from './subject.ts'

interface Flags {
  readonly f: string
  readonly d: string
  readonly i?: true
  readonly c?: true
  readonly m?: true
  readonly k: string
}

export function dockerOptsCommand(): CliCommand {
  return new CliCommand('docker-opts')
    .description('convert subnet.env to options of a Docker daemon')
    .example('flannelette docker-opts', 'read and write the default files')
    .example(
      'flannelette docker-opts -c -k DOCKER_NETWORK_OPTIONS -d /run/docker-network',
      'write one variable for the unit of Docker',
    )
    .note("The flags are the same as in flannel's mk-docker-opts.sh.")
    .note('If -d names subnet.env itself, the FLANNEL_* lines stay, and the daemon keeps the options up to date.')
    .note(
      'Docker 28 and later also drop the packets of other nodes; flannelette doctor prints the rules that allow them.',
    )
    .exitCodes({ failed: 'subnet.env is missing or invalid, or its subnet is routed elsewhere' })
    .option('-f <file>', "this node's subnet.env", DEFAULT_SUBNET_FILE)
    .option('-d <file>', 'file to write; its directory must exist', '/run/docker_opts.env')
    .option('-i', 'write a variable for each option (default: both forms)')
    .option('-c', 'write one variable with all options')
    .option('-m', 'leave --ip-masq out')
    .option('-k <name>', 'name of the variable with all options', 'DOCKER_OPTS')
    .outputForms()
    .action(async (flags: Flags & { output: OutputForm }, command: CliCommand) => {
      const f = await nodeFile(command, 'f', ({ subnetFile }) => subnetFile)
      const d = await nodeFile(command, 'd', ({ subnetFile }) => join(dirname(subnetFile), 'docker_opts.env'))
      await writeDockerOptions({ ...flags, f, d })
      process.stdout.write(resultText(flags.output, { subnetFile: f, dockerOptsFile: d }))
    })
}

async function writeDockerOptions({ f, d, i, c, m, k }: Flags): Promise<void> {
  if (!/^[A-Za-z_]\w*$/.test(k)) {
    throw usageError(`-k "${k}" is not a valid name for a shell variable`, 'Give a name such as DOCKER_OPTS.')
  }
  const subnetFile = read(f)
  const both = i === undefined && c === undefined
  const wanted = { individual: i ?? both, combined: c ?? both, key: k, ipMasq: m === undefined }
  if (isSameFile(f, d)) {
    // The CNI plugin needs the daemon's lines. The options of an earlier run are replaced.
    const ownLines = withoutOptions(subnetFile).trimEnd()
    write(d, `${ownLines}\n${dockerOptions(ownLines, process.env, wanted, f)}`)
  } else {
    write(d, dockerOptions(subnetFile, process.env, wanted, f))
  }
  await refuseRouteElsewhere(routeToSubnet(subnetFile))
}

/** Two paths can lead to one file, as those through /run and /var/run do. */
function isSameFile(source: string, target: string): boolean {
  if (kindAt(target) !== 'regular file' || STREAM.test(source)) return false
  const read = statSync(source)
  const written = statSync(target)
  return read.dev === written.dev && read.ino === written.ino
}

/** Paths of descriptors and of the null device, which are used in place. */
const STREAM = /^\/dev\/(?:null|std(?:in|out|err)|fd\/\d+)$/

function read(path: string): string {
  try {
    return STREAM.test(path) ? readTextFile(path, 'subnetFile') : readRegularFile(path, 'subnetFile')
  } catch (cause) {
    if (cause instanceof InputTooLargeError || cause instanceof NotTextError) throw cause
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ENOENT'
    const message = `${path} ${isMissing ? 'is missing' : `cannot be read: ${fileProblem(cause)}`}`
    const remedy = steps(
      step('Wait until the daemon has written the file.', sh`flannelette status --wait`),
      'Or choose another file with -f.',
    )
    throw new FlanneletteError('config-missing', message, { remedy, cause })
  }
}

/** Like a shell's redirection, it creates no directory for a mistyped name. */
function write(path: string, text: string): void {
  try {
    const directory = dirname(path)
    if (!isDirectory(directory)) throw new Error(`${directory} is not a directory`)
    if (STREAM.test(path)) writeFileSync(path, text)
    else writeFileAtomically(path, text, { mode: 0o644, durable: false })
  } catch (cause) {
    const remedy = 'Choose another file with -d.'
    throw new FlanneletteError('usage', `${path} cannot be written: ${fileProblem(cause)}`, { remedy, cause })
  }
}

/** A node with a route to this subnet through another node would not reach its own pods. */
async function refuseRouteElsewhere(subnet: string | null): Promise<void> {
  if (subnet === null) return
  const routes = await showJson<RouteInfo>('ip', ['-4', 'route', 'show'])
  const route = routes.find(({ dst, gateway }) => dst === subnet && gateway !== undefined)
  if (route === undefined) return
  const message = `there is already a route to ${subnet} via ${route.gateway}, but that subnet belongs to this node`
  throw new FlanneletteError('network-overlap', message, {
    remedy: step(
      'Remove the route, so that this node can reach its own containers.',
      sh`ip route delete ${subnet} via ${route.gateway!}`,
    ),
  })
}

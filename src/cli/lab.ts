// `flannelette lab`: several hosts with pods on this machine. Translates command lines into calls of src/lab/lab.ts,
// and results into text or JSON.
import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { setImmediate as immediate } from 'node:timers/promises'
import { Option } from 'commander'
import { EXIT, usageError } from '../base/errors.ts'
import { terminalOf } from '../base/terminal.ts'
import { pluralize } from '../base/text.ts'
import { DRIVERS } from '../config/flag-table.ts'
import { inNamespace } from '../host/command.ts'
import { withOwnProgram } from '../lab/daemon-process.ts'
import { describeFault, type Fault, parsePercent } from '../lab/faults.ts'
import type { IperfOptions } from '../lab/iperf.ts'
import { Lab } from '../lab/lab.ts'
import type { PingOptions } from '../lab/ping.ts'
import { LAB_BACKENDS, LAB_DEFAULTS, LAB_FAMILIES, type LabOptions, UNDERLAY_KINDS } from '../lab/plan.ts'
import { interruption } from './interruption.ts'
import { demoCommand } from './lab-demo.ts'
import { faultsText, iperfText, labStatusText, pingMatrix, pingText, suggestions } from './lab-output.ts'
import { choiceOption, parseDuration, wholeNumber } from './option-values.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, type ResultData, resultText } from './usage/result.ts'

interface CommonFlags {
  readonly name: string
  readonly output: OutputForm
  readonly json?: true
}

export function labCommand(): CliCommand {
  return new CliCommand('lab')
    .description('several hosts with pods on this machine, each a network namespace with a real daemon')
    .example('flannelette lab up', 'bring up three hosts with two pods each')
    .example('flannelette lab ping all', 'ping every pair of pods')
    .example('flannelette lab down', 'remove the lab')
    .exitCodes({
      failed: 'failed, or there is no such lab',
      notPermitted: 'not permitted: a lab needs root',
      interrupted: 'interrupted',
    })
    .addCommand(upCommand())
    .addCommand(statusCommand())
    .addCommand(execCommand())
    .addCommand(pingCommand())
    .addCommand(iperfCommand())
    .addCommand(faultCommand())
    .addCommand(healCommand())
    .addCommand(downCommand())
    .addCommand(demoCommand())
}

function subcommand(usage: string, about: string): CliCommand {
  return new CliCommand(usage)
    .description(about)
    .option('--name <name>', 'name of the lab; several labs may run at once', LAB_DEFAULTS.name)
    .outputForms()
}

interface UpFlags extends CommonFlags, Omit<Partial<LabOptions>, 'name' | 'udpChecksum' | 'daemonArguments'> {
  readonly udpChecksum: 'on' | 'off'
  readonly driver?: string
  readonly daemonArg: readonly string[]
}

function upCommand(): CliCommand {
  return subcommand('up', 'bring a lab up and wait until its daemons are ready')
    .example('flannelette lab up --hosts 4 --kernel host2,host3', "four hosts, two of them with the kernel's VTEP")
    .example('flannelette lab up --direct-routing --routed host3', 'routes between host1 and host2, a tunnel to host3')
    .example('flannelette lab up --family dual', 'IPv4 and IPv6 for hosts and pods')
    .option('--hosts <n>', 'number of hosts', wholeNumber, LAB_DEFAULTS.hosts)
    .option('--pods <n>', 'pods on each host', wholeNumber, LAB_DEFAULTS.pods)
    .option('--kernel <hosts>', 'hosts with the kernel dataplane: host2,host3', commaList, [])
    .option('--auto <hosts>', 'hosts that choose the kernel dataplane if possible', commaList, [])
    .addOption(choiceOption('--backend <type>', 'backend of the network', LAB_BACKENDS))
    .addOption(
      choiceOption(
        '--underlay <kind>',
        'veth: super-packets pass; uso: UDP segmentation offload; wire: MTU-sized packets',
        UNDERLAY_KINDS,
      ),
    )
    .option('--direct', 'two hosts joined by one link, without a switch')
    .option('--routed <hosts>', 'hosts on a second link, behind a router: host3', commaList, [])
    .option('--direct-routing', 'hosts on one link reach pods by routes, without tunnels')
    .addOption(choiceOption('--family <family>', 'addresses of hosts and pods, and tunnels between them', LAB_FAMILIES))
    .option('--ipv6', 'IPv6 addresses for the pods as well, carried over the IPv4 underlay')
    .option('--nftables', 'firewall rules of the daemons in nftables form')
    .addOption(choiceOption('--udp-checksum <mode>', 'outer UDP checksums of kernel hosts', ['on', 'off']))
    .addOption(new Option('--driver <kind>', 'driver of the userspace hosts').choices(DRIVERS))
    .option('--daemon-arg <word>', 'one more argument for each daemon (repeatable)', collect, [])
    .action(async (flags: UpFlags) => {
      const signal = interruption()
      const lab = await Lab.up(labOptions(flags), { progress: (line) => process.stderr.write(`${line}\n`), signal })
      show(flags, lab.report(), labStatusText(lab.report(), terminalOf(process.stdout)))
      if (flags.output === 'text') process.stderr.write(`\n${suggestions(lab.report())}`)
      await immediate() // a failed write aborts the signal
      // The result was not printed: the operator would not know of this lab.
      if (signal.aborted) await lab.down()
      signal.throwIfAborted()
    })
}

function labOptions({ output: _, json: __, udpChecksum, driver, daemonArg, ...options }: UpFlags): Partial<LabOptions> {
  return {
    ...options,
    udpChecksum: udpChecksum === 'on',
    daemonArguments: [...(driver === undefined ? [] : ['--driver', driver]), ...daemonArg],
  }
}

function statusCommand(): CliCommand {
  return subcommand('status', 'hosts, daemons, pods and faults')
    .example('flannelette lab status', 'print the tables')
    .example("flannelette lab status -o json | jq '.pods[].address'", 'list the addresses of the pods')
    .action((flags: CommonFlags) => {
      const report = Lab.open(flags.name).report()
      show(flags, report, labStatusText(report, terminalOf(process.stdout)))
      if (report.hosts.some((host) => host.status?.state !== 'ready')) process.exitCode = EXIT.failed
    })
}

function execCommand(): CliCommand {
  return subcommand('exec', 'run a program in a host, a pod or the switch')
    .example('flannelette lab exec pod1.1 -- ip route', 'print the routes of a pod')
    .example('flannelette lab exec host1 -- flannelette status', 'check the node of a host')
    .argument('<member>', 'host1, pod1.1, switch, …')
    .argument('<command...>', 'the program and its arguments, after --')
    .action(async (member: string, words: string[], flags: CommonFlags) => {
      process.exitCode = await runInside(Lab.enter(flags.name).namespace(member), withOwnProgram(words))
    })
}

/** Runs a program on this terminal; resolves with its exit code. */
function runInside(namespace: string, words: readonly string[]): Promise<number> {
  const [program = '', ...args] = inNamespace(namespace, words)
  const child = spawn(program, args, { stdio: 'inherit' })
  const ignore = () => {}
  process.on('SIGINT', ignore) // the terminal sends it to the program as well, which handles it
  return new Promise((resolve, reject) => {
    child.on('error', reject)
    child.on('exit', (code, name) => {
      process.off('SIGINT', ignore)
      resolve(code ?? 128 + (name === null ? 0 : constants.signals[name]))
    })
  })
}

interface PingFlags extends CommonFlags {
  readonly 6?: boolean
  readonly count: number
  readonly size?: number
}

function pingCommand(): CliCommand {
  return subcommand('ping', 'ping one member from another, or every pair of pods')
    .example('flannelette lab ping all -6', 'ping every pair of pods by IPv6')
    .example('flannelette lab ping pod1.1 pod2.1 -c 10 -s 1400', 'send ten large echo requests')
    .argument('<from>', 'pod1.1, host1, …, or all')
    .argument('[to]', 'member to ping, also by address')
    .option('-6', 'use IPv6 addresses')
    .option('-c, --count <n>', 'echo requests per pair', wholeNumber, 1)
    .option('-s, --size <bytes>', 'bytes of ICMP payload (default: 56)', wholeNumber)
    .action(async (from: string, to: string | undefined, flags: PingFlags) => {
      checkPair(from, to)
      const lab = Lab.enter(flags.name)
      const options: PingOptions = { family: flags[6] ? 6 : 4, count: flags.count, sizeBytes: flags.size }
      const results = to === undefined ? await lab.pingAll(options) : [await lab.ping(from, to, options)]
      const terminal = terminalOf(process.stdout)
      show(flags, { results }, to === undefined ? pingMatrix(results, terminal) : pingText(results[0]!, terminal))
      if (results.some((result) => result.received < result.sent)) process.exitCode = EXIT.failed
    })
}

function checkPair(from: string, to: string | undefined): void {
  if (from === 'all' && to !== undefined) {
    throw usageError(
      `"all" pings every pair of pods: ${to} is one argument too many`,
      'use: ping all, or name two members',
    )
  }
  if (from !== 'all' && to === undefined) {
    throw usageError(`there is no second member for ${from} to ping`, 'add a second member, or use: ping all')
  }
}

interface IperfFlags extends CommonFlags {
  readonly 6?: boolean
  readonly udp?: boolean
  readonly bitrate?: string
  readonly length?: number
  readonly time: number
  readonly streams?: number
}

function iperfCommand(): CliCommand {
  return subcommand('iperf', 'throughput between two members, by iperf3')
    .example('flannelette lab iperf pod1.1 pod3.1 --time 5s', 'measure one TCP stream')
    .example(
      'flannelette lab iperf pod1.1 pod3.1 --udp --bitrate 100M',
      'measure the loss of datagrams at a fixed rate',
    )
    .argument('<from>', 'sender')
    .argument('<to>', 'receiver, also by address')
    .option('-6', 'use IPv6 addresses')
    .option('-u, --udp', 'datagrams instead of a TCP stream')
    .option('-b, --bitrate <rate>', 'rate to send at, such as 100M')
    .option('-l, --length <bytes>', 'bytes of a datagram or write', wholeNumber)
    .option('-t, --time <duration>', 'time to send, in whole seconds', (text) => parseDuration(text) / 1000, 3)
    .option('-P, --streams <n>', 'parallel streams', wholeNumber)
    .action(async (from: string, to: string, flags: IperfFlags) => {
      const { udp, bitrate, length: lengthBytes, time: seconds, streams } = flags
      const options: IperfOptions = { family: flags[6] ? 6 : 4, udp, bitrate, lengthBytes, seconds, streams }
      const result = await Lab.enter(flags.name).iperf(from, to, { ...options, signal: interruption() })
      show(flags, result, iperfText(result))
    })
}

function faultCommand(): CliCommand {
  const command = new CliCommand('fault')
    .description('cause a fault; `heal` removes it')
    .example('flannelette lab fault loss 1', 'drop 1 % of the packets between hosts')
    .example('flannelette lab fault crash host3', 'kill the daemon of a host')
  const add = (usage: string, about: string, faultOf: (first: string, second?: string) => Fault) => {
    const [name = '', ...words] = usage.split(' ')
    const fault = subcommand(name, about)
    for (const word of words) fault.argument(word)
    fault.action(async () => {
      const flags = fault.opts<CommonFlags>()
      const [first = '', second] = fault.args
      const applied = faultOf(first, second)
      await Lab.enter(flags.name).fault(applied)
      show(flags, applied, `${describeFault(applied)}\n`)
    })
    command.addCommand(fault)
    return fault
  }
  add('loss <percent>', 'drop a share of the packets between hosts', (percent) => {
    return { kind: 'loss', percent: parsePercent(percent) }
  })
    .example('flannelette lab fault loss 10', 'drop enough for ping to show it')
    .example('flannelette lab fault loss 0.1', 'drop enough to slow TCP down')
  add('duplicate <percent>', 'deliver a share of the packets between hosts twice', (percent) => {
    return { kind: 'duplicate', percent: parsePercent(percent) }
  })
    .example('flannelette lab fault duplicate 1', 'duplicate one packet in a hundred')
    .example('flannelette lab fault duplicate 50', 'duplicate every second packet')
  add('cut <host> [other]', 'drop all packets to and from a host, or between two', (host, other) => {
    return { kind: 'cut', hosts: other === undefined ? [host] : [host, other] }
  })
    .example('flannelette lab fault cut host3', 'isolate a host')
    .example('flannelette lab fault cut host1 host2', 'separate two hosts')
  add('crash <host>', "kill a host's daemon (kill -9)", (host) => ({ kind: 'crash', host }))
    .example('flannelette lab fault crash host1', 'kill a daemon; its device and routes stay')
    .example('flannelette lab fault crash host1 --name demo', 'kill a daemon in one of several labs')
  return command
}

function healCommand(): CliCommand {
  return subcommand('heal', 'remove faults, and start daemons that do not run')
    .example('flannelette lab heal', 'remove every fault')
    .example('flannelette lab heal host3', 'remove the faults of one host')
    .argument('[what]', 'loss, duplicate, cut, crash, or a host; everything when absent')
    .action(async (what: string | undefined, flags: CommonFlags) => {
      const lab = Lab.enter(flags.name)
      await lab.heal(what)
      show(flags, { faults: lab.report().faults }, faultsText(lab.report()))
    })
}

function downCommand(): CliCommand {
  return subcommand('down', 'remove the lab: daemons, namespaces, files')
    .example('flannelette lab down', 'remove the lab')
    .example('flannelette lab down --name demo', 'remove one of several labs')
    .action(async (flags: CommonFlags) => {
      const removed = await Lab.down(flags.name)
      const text = `removed ${pluralize(removed.daemons, 'daemon')} and ${pluralize(removed.namespaces, 'namespace')}\n`
      show(flags, removed, removed.namespaces === 0 && !removed.files ? `no lab "${flags.name}"\n` : text)
    })
}

/** Writes data to standard output, in the requested format. */
function show(flags: CommonFlags, data: ResultData, text: string): void {
  process.stdout.write(resultText(flags.output, data, text))
}

/** Values of all occurrences. */
function commaList(text: string, before: readonly string[]): string[] {
  const words = text.split(',').map((word) => word.trim())
  return [...before, ...words.filter(Boolean)]
}

function collect(word: string, words: readonly string[]): string[] {
  return [...words, word]
}

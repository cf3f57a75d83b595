// `flannelette lab demo`: brings a lab up, pings every pair of pods, describes the path of one packet, suggests three commands,
// and serves the web page until Ctrl-C. With -v it also prints throughput, leases, and each step and byte of that packet.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatPrefix, IPV4_OVERHEAD_BYTES, ipv4 } from '../../../dataplane/index.ts'
import { EXIT } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { table } from '../../base/table.ts'
import { paint, type Terminal, terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { isInstalled } from '../../host/command.ts'
import { installStep } from '../../host/packages.ts'
import type { LabReport } from '../../learn/lab/lab.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { labFiles } from '../../learn/lab/lab-state.ts'
import { labFlag } from '../../learn/lab/plan.ts'
import { labDaemons } from '../../learn/lab/traced-daemons.ts'
import { summarizePacket } from '../../tools/capture/packet-summary.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { followJourneys } from '../../tools/trace/journey/live.ts'
import { type AddressNames, stepsOfKind } from '../../tools/trace/packet-trace.ts'
import { journeyTree } from '../../tools/trace/view/journey-text.ts'
import { elapsedText } from '../../tools/trace/view/step-rows.ts'
import { aliasLine, answeredText, iperfText, labStatusText, pingMatrix } from './output.ts'
import { type LabFlags, printResult } from './subcommand.ts'
import { serveUntil } from './web.ts'

const TRACED_PINGS = 10
/** Longest wait for the steps of the traced pings, milliseconds. */
const TRACE_LIMIT_MS = 10_000

/** Where the tour is printed. */
interface Screen {
  readonly terminal: Terminal
  readonly isVerbose: boolean
  show(text: string): void
}

interface DemoFlags extends LabFlags {
  readonly once?: boolean
  readonly verbose: boolean
}

export function demoCommand(): CliCommand {
  return new CliCommand('demo')
    .description(
      'bring up a lab of three hosts, one of them with the kernel dataplane if possible, and show it step by step',
    )
    .option('--once', 'clean up and exit after the tour')
    .option('-v, --verbose', 'also show throughput, leases, and each step and byte of the packet', false)
    .option('--name <name>', 'name of the lab', 'demo')
    .example('flannelette lab demo', 'stay up until Ctrl-C; try the other lab commands meanwhile')
    .example('flannelette lab demo --once', 'clean up at the end; exit code 0 only if everything worked')
    .outputForms()
    .action(async (flags: DemoFlags) => {
      process.exitCode = await runDemo(flags)
    })
}

async function runDemo(flags: DemoFlags): Promise<number> {
  const signal = interruption()
  const progress = (line: string) => void process.stderr.write(`${line}\n`)
  const lab = await Lab.up(
    // If the kernel has no vxlan, all three hosts have the userspace dataplane.
    { name: flags.name, hosts: 3, pods: 2, auto: ['host2'] },
    { progress, signal, owned: true },
  )
  let worked = false
  let isTourComplete = false
  try {
    const stream = flags.output === 'text' ? process.stdout : process.stderr
    const screen: Screen = {
      terminal: terminalOf(stream),
      isVerbose: flags.verbose,
      show: (text) => stream.write(text),
    }
    const result = await tour(lab, screen, signal)
    worked = result.worked
    isTourComplete = !signal.aborted
    if (isTourComplete) printResult(flags, { name: lab.name, worked }, '')
    if (flags.once !== true && isTourComplete) {
      await serveUntil(signal, lab, { demoPing: result.ping }, (url) =>
        progress(
          `\nWatch this ping in a browser: ${url}\n\nThree things to try in a second terminal:\n` +
            `${thingsToTry(lab.report())}\nThe lab stays up until Ctrl-C.`,
        ),
      )
    }
  } catch (error) {
    // Ctrl-C ends the programs of the lab as well; their errors are not shown.
    if (!signal.aborted) throw error
  } finally {
    progress('taking the lab down')
    await lab.down()
  }
  if (!isTourComplete) return EXIT.interrupted
  return worked ? EXIT.ok : EXIT.failed
}

/** A title, and a function that prints its result and returns whether it succeeded. */
type Part = readonly [title: string, run: () => Promise<boolean>]

interface TourResult {
  readonly worked: boolean
  /** The ping that was followed, if it has arrived. */
  readonly ping: Journey | undefined
}

async function tour(lab: Lab, screen: Screen, signal: AbortSignal): Promise<TourResult> {
  let ping: Journey | undefined
  const showPing = async () => {
    ping = await followPing(lab, screen)
    return ping !== undefined
  }
  const details: readonly Part[] = [
    ['Throughput, TCP, from host to host', () => measure(lab, screen, signal)],
    ['Leases, and the forwarding table of host1', async () => showLeases(lab, screen)],
  ]
  const parts: readonly Part[] = [
    ['Three hosts with two pods each, in network namespaces of this machine', async () => showMembers(lab, screen)],
    ['Every pod pings every other pod', () => pingEveryPair(lab, screen)],
    ...(screen.isVerbose ? details : []),
    ['The path of one ping from pod1.1 to pod3.1', showPing],
  ]
  let worked = true
  for (const [title, part] of parts) {
    if (signal.aborted) return { worked: false, ping }
    screen.show(`\n${paint('bold', title, screen.terminal)}\n`)
    if (!(await part())) worked = false
  }
  return { worked, ping }
}

function showMembers(lab: Lab, { terminal, isVerbose, show }: Screen): boolean {
  show(isVerbose ? labStatusText(lab.report(), terminal) : hostsText(lab.report(), terminal))
  return true
}

async function pingEveryPair(lab: Lab, { terminal, isVerbose, show }: Screen): Promise<boolean> {
  const results = await lab.pingAll({ count: 2 })
  const areAnswered = results.every((result) => result.received === result.sent)
  show(isVerbose || !areAnswered ? pingMatrix(results, terminal) : answeredText(results))
  return areAnswered
}

async function measure(lab: Lab, { terminal, show }: Screen, signal: AbortSignal): Promise<boolean> {
  if (!isInstalled('iperf3')) {
    show(
      paragraph(
        installStep('Not measured, because iperf3 is missing. To see this part, install iperf3.', ['iperf3']),
        terminal,
      ),
    )
    return true
  }
  let worked = true
  for (const [from, to] of [
    ['pod1.1', 'pod3.1'],
    ['pod1.1', 'pod2.1'],
    ['pod2.1', 'pod3.1'],
  ] as const) {
    const result = await lab.iperf(from, to, { seconds: 2, signal })
    show(iperfText(result, terminal))
    if (!(result.bitsPerSecond > 0)) worked = false
  }
  return worked
}

/** Prints the leases of the daemons, one of them in the store's format, and the forwarding table derived from them. */
function showLeases(lab: Lab, { terminal, show }: Screen): boolean {
  const hosts = lab.report().hosts
  const leases = hosts.map(({ name, status }) => {
    const { subnet = '', publicIp = '', vtepMac, expiresAt } = status?.lease ?? {}
    return [name, subnet, publicIp, vtepMac ?? '', expiresAt ?? 'never']
  })
  show(table(['HOST', 'SUBNET', 'PUBLIC IP', 'VTEP MAC', { title: 'EXPIRES', drop: 1 }], leases, terminal))
  const [first] = hosts
  const status = first?.status ?? null
  if (first === undefined || status === null) return false
  const file = join(labFiles(lab.name).store, 'subnets', first.subnet.replace('/', '-'))
  const [value] = readFileSync(file, 'utf8').split('\n')
  show(paragraph([`in the store, as flannel writes it: ${first.subnet} ${value}`, ''], terminal))
  const rows = status.peers.map((peer) => [peer.subnet, peer.publicIp, peer.vtepMac ?? ''])
  show(`${table(['TO', 'UNDERLAY', 'VTEP MAC'], rows, terminal)}${first.name}, table generation ${status.generation}\n`)
  return status.peers.length === lab.hosts.length - 1
}

/**
 * Prints the last of several echo requests: the first ones are slow, because Node still compiles code. Resolves with it if all
 * have arrived.
 */
async function followPing(lab: Lab, { terminal, isVerbose, show }: Screen): Promise<Journey | undefined> {
  const { daemons, names } = await labDaemons(lab.name)
  const limit = new AbortController()
  const source = await followJourneys(daemons, names, { maxDelayMs: TRACE_LIMIT_MS, signal: limit.signal })
  const { received } = await lab.ping('pod1.1', 'pod3.1', { count: TRACED_PINGS })
  setTimeout(() => limit.abort(), TRACE_LIMIT_MS).unref()
  let requests = 0
  for await (const journey of source.journeys) {
    const [{ node, inner }] = journey.traces
    const isRequest = node.name === 'host1' && summarizePacket(inner)?.echo != null
    if (isRequest) requests += 1
    if (requests < TRACED_PINGS) continue
    const path = pathText(journey, names, terminal)
    if (path !== null) show(path)
    if (path === null || isVerbose) show(`\n${journeyTree(journey, { names, verbosity: 3 }, terminal)}`)
    return received === TRACED_PINGS && journey.verdict === 'delivered' ? journey : undefined
  }
  return undefined
}

function hostsText({ hosts, pods }: LabReport, terminal: Terminal): string {
  const rows = hosts.map(({ name, underlayAddress, subnet, status }) => [
    name,
    underlayAddress,
    subnet,
    pods.flatMap((pod) => (pod.host === name ? [pod.name] : [])).join(', '),
    status?.dataplane === 'kernel' ? "the kernel's VXLAN" : 'flannelette',
  ])
  return table(['HOST', 'ADDRESS', 'SUBNET', { title: 'PODS', drop: 1 }, 'TUNNEL'], rows, terminal)
}

/** Returns the path of a delivered packet as numbered sentences; `null` if its trace lacks a part. */
function pathText(journey: Journey, names: AddressNames, terminal: Terminal): string | null {
  const [sent, received] = journey.traces
  const packet = summarizePacket(sent.inner)
  const entry = stepsOfKind(sent.steps, 'lookup')[0]?.entry
  if (!packet || !sent.inner || !entry || !received || journey.verdict !== 'delivered') return null
  const from = sent.node
  const to = received.node
  const [sender, receiver] = [packet.source, packet.destination].map((address) => names.get(address) ?? address)
  const innerBytes = sent.inner.length
  const addedBytes = IPV4_OVERHEAD_BYTES[from.encapsulation]
  const { buffer, byteOffset } = sent.inner.bytes
  const ttl = ipv4.getTtl(new DataView(buffer), byteOffset)
  const elapsed = elapsedText(received.steps.at(-1)!.timeNs - sent.timeNs)
  const sentences = [
    `${sender} sends ${innerBytes} bytes from ${packet.source} to ${packet.destination}. The network between the hosts has no route for such addresses.`,
    `${from.name} routes the packet to the device ${from.device}, where flannelette reads it. Its TTL is ${ttl}: the pod sent ${ttl + 1}, and ${from.name} routed it once.`,
    `A lease says that ${to.name} holds the subnet ${formatPrefix(entry.prefix)}.`,
    [
      `Wrapped for ${to.name}: ${innerBytes} + ${addedBytes} = ${innerBytes + addedBytes} bytes.`,
      `IP to ${to.underlayAddress} [ UDP ${to.port} [ VXLAN ${from.vni} [ Ethernet [ the ping ] ] ] ]`,
    ],
    `${to.name} checks that ${packet.source} belongs to ${from.name}, takes the wrapping off, and passes the packet on to ${receiver}. From host to host this took ${elapsed}.`,
  ]
  return sentences.map((sentence, index) => paragraph(sentence, terminal, `${index + 1}. `)).join('')
}

/** Three commands for a second terminal, each with what it shows. */
function thingsToTry({ name }: LabReport, alias = aliasLine()): string {
  const line = (purpose: string, ...words: string[]) =>
    `  ${shellCommand('flannelette', ...words, ...labFlag(name)).padEnd(48)} # ${purpose}\n`
  return (
    alias +
    line('break the network', 'lab', 'fault', 'firewall', 'host3') +
    line('find the cause', 'why', 'pod1.1', 'pod3.1') +
    line('repair it', 'lab', 'heal')
  )
}

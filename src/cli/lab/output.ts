// Renders results of lab commands as text.

import { basename } from 'node:path'
import { withOwnProgram } from '../../base/own-program.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { table } from '../../base/table.ts'
import { mark, type Terminal } from '../../base/terminal.ts'
import { formatBitrate, shellWord } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { isInstalled } from '../../host/command.ts'
import { LAB_BACKEND_ROWS } from '../../learn/lab/backends.ts'
import type { LabCloudReport } from '../../learn/lab/cloud/lab-cloud.ts'
import { PROVIDERS, rankedRoutes, vpcTables } from '../../learn/lab/cloud/vpc.ts'
import { type CountedFault, describeFault } from '../../learn/lab/faults/table.ts'
import type { IperfResult } from '../../learn/lab/iperf.ts'
import type { HostReport, LabReport } from '../../learn/lab/lab.ts'
import type { Fault } from '../../learn/lab/lab-state.ts'
import type { LabSummary } from '../../learn/lab/lifecycle.ts'
import type { PingResult } from '../../learn/lab/ping.ts'
import { labFlag } from '../../learn/lab/plan.ts'
import { dropCounts, droppedPackets } from '../../model/status/drop-counts.ts'

const NUMERIC = { numeric: true }

export function labStatusText(report: LabReport, terminal: Terminal): string {
  const hasTunnel = LAB_BACKEND_ROWS[report.options.backend].tunnelMatch !== null
  const hosts = table(
    [
      'HOST',
      'DATAPLANE',
      { title: 'DRIVER', drop: 1 },
      'DAEMON',
      { title: 'UNDERLAY', drop: 2 },
      'SUBNET',
      'PEERS',
      'DROPPED',
    ],
    report.hosts.map((host) => [
      host.name,
      host.status?.dataplane ?? (hasTunnel ? host.dataplane : '-'),
      driverOf(host),
      daemonText(host, terminal),
      host.underlayAddress,
      host.subnet,
      String(host.status?.peers.length ?? '-'),
      String((host.status && droppedPackets(host.status)) ?? '-'),
    ]),
    terminal,
  )
  const pods = table(
    ['POD', 'HOST', 'ADDRESS', ...(report.pods.some(({ ipv6Address }) => ipv6Address !== null) ? ['IPV6'] : [])],
    report.pods.map((pod) => [pod.name, pod.host, pod.address, ...(pod.ipv6Address === null ? [] : [pod.ipv6Address])]),
    terminal,
  )
  const faults = report.faultsHidden ? 'faults: hidden during an exercise\n' : faultsText(report.faults, terminal)
  const losses = dropsText(report.hosts, terminal)
  const cloud = report.cloud === undefined ? '' : `${cloudText(report.cloud, terminal)}\n`
  return `${hosts}${choicesText(report.hosts, terminal)}${losses}\n${pods}\n${cloud}${faults}`
}

/** The route tables of a lab's cloud, and what keeps it from working. */
export function cloudText(cloud: LabCloudReport, terminal: Terminal): string {
  const { namesRoutes: isNamed, whyNotForwarding } = PROVIDERS[cloud.provider]
  const rows = vpcTables(cloud)
    .flatMap((id) => rankedRoutes(cloud, id).sort((a, b) => a.destination.localeCompare(b.destination, 'en', NUMERIC)))
    .map((route) => [route.name ?? route.table, route.destination, route.target])
  const stopped = cloud.instances.filter(({ mayForward }) => !mayForward).map(({ host }) => host)
  const problems = [
    ...(stopped.length === 0 ? [] : [`${whyNotForwarding} for ${stopped.join(', ')}`]),
    ...(cloud.standInPid === null
      ? [step('The simulated cloud is not running. Start it.', sh`flannelette lab heal`)]
      : []),
  ]
  const routes = table([isNamed ? 'CLOUD ROUTE' : 'CLOUD TABLE', 'DESTINATION', 'TARGET'], rows, terminal)
  return routes + problems.map((problem) => paragraph(problem, terminal, 'cloud: ')).join('')
}

/** The faults, and the packets that each has affected on a link or host. */
export function faultsText(faults: readonly (Fault | CountedFault)[], terminal: Terminal): string {
  const names = paragraph(faults.map(describeFault).join('; ') || 'none', terminal, 'faults: ')
  const rows = faults.flatMap((fault) =>
    ('counts' in fault ? fault.counts : [])
      .filter(({ packets }) => packets > 0)
      .map(({ where, effect, packets }) => [fault.kind, where, `${effect} by fault: ${packets}`]),
  )
  return rows.length === 0 ? names : `${names}\n${table(['FAULT', 'WHERE', 'PACKETS'], rows, terminal)}`
}

/** `lost by fault: 6 (link from host1: 4, link from host2: 2)`; empty without losses. */
export function lostText(losses: Readonly<Record<string, number>>, terminal: Terminal): string {
  const places = Object.entries(losses).map(([where, packets]) => `${where}: ${packets}`)
  const total = Object.values(losses).reduce((sum, packets) => sum + packets, 0)
  return total === 0 ? '' : paragraph(`${total} (${places.join(', ')})`, terminal, 'lost by fault: ')
}

export function labListText(labs: readonly LabSummary[], terminal: Terminal): string {
  if (labs.length === 0) return paragraph(step('No lab is up. Start one.', sh`flannelette lab up`), terminal)
  const rows = labs.map(({ name, state, options, daemons, faults, faultsHidden }) => [
    name,
    state,
    options?.backend ?? '-',
    options === null ? '-' : `${daemons} of ${options.hosts}`,
    options === null ? '-' : String(options.hosts * options.pods),
    faultsHidden ? 'hidden' : faults.map(describeFault).join('; ') || 'none',
  ])
  const stale = labs.flatMap(({ name, why }) => {
    const removal = step('Remove the lab.', sh`flannelette lab down --name ${name}`)
    return why === null ? [] : paragraph(steps(why, removal), terminal, `${name} is stale: `)
  })
  const heading = ['NAME', 'STATE', 'BACKEND', 'DAEMONS', 'PODS', { title: 'FAULTS', wrap: true }]
  return table(heading, rows, terminal) + stale.join('')
}

/** The dataplane of hosts that choose it, and the reason. */
function choicesText(hosts: readonly HostReport[], terminal: Terminal): string {
  const chosen = hosts.flatMap(({ name, dataplane, status }) =>
    dataplane === 'auto' && status?.dataplaneWhy
      ? [paragraph(`${status.dataplane} (${status.dataplaneWhy})`, terminal, `${name}: `)]
      : [],
  )
  return chosen.length === 0 ? '' : `\n${chosen.join('')}`
}

/** Reasons of dropped packets, most frequent first, and packets with a wrong checksum; empty without any. */
function dropsText(hosts: readonly HostReport[], terminal: Terminal): string {
  const drops = hosts
    .flatMap(({ name, status }) => dropCounts(status?.counters ?? {}).map((drop) => ({ ...drop, name })))
    .sort((a, b) => b.packets - a.packets)
    .map(({ name, direction, reason, packets }) => [String(packets), name, direction, reason])
  const damaged = hosts.map(({ name, status }) => [String(status?.counters['inbound.checksum.bad'] ?? 0), name])
  const section = (heading: readonly string[], all: readonly string[][]) => {
    const rows = all.filter(([packets]) => Number(packets) > 0)
    return rows.length === 0 ? '' : `\n${table(heading, rows, terminal)}`
  }
  return section(['DROPPED', 'ON', 'DIRECTION', 'REASON'], drops) + section(['WRONG CHECKSUM', 'RECEIVED BY'], damaged)
}

/** Only a running daemon reports it; the kernel dataplane has none. */
function driverOf({ status }: HostReport): string {
  return status === null || status.driver === 'kernel' || status.driver === 'none' ? '-' : status.driver
}

function daemonText(host: HostReport, terminal: Terminal): string {
  if (!host.alive) return `${mark(false, terminal)} not running`
  if (host.tunnelFile !== undefined)
    return `${mark(true, terminal)} ${basename(host.tunnelFile)}, pid ${host.daemonPid}`
  const state = host.status?.state ?? 'silent'
  return `${mark(state === 'ready', terminal)} ${state}, pid ${host.daemonPid}`
}

/** Every pair as a matrix: the sender's row, the receiver's column. */
export function pingMatrix(results: readonly PingResult[], terminal: Terminal): string {
  const names = [...new Set(results.map((result) => result.from))]
  const cells = new Map(results.map((result) => [`${result.from} ${result.to}`, result]))
  const rows = names.map((from) => [
    from,
    ...names.map((to) => {
      const result = cells.get(`${from} ${to}`)
      if (result === undefined) return terminal.unicode ? '·' : '-'
      const time = result.averageMs === null ? '' : ` ${result.averageMs.toFixed(2)}`
      return `${mark(result.received === result.sent, terminal)}${time}`
    }),
  ])
  return table(['ms', ...names], rows, terminal) + answeredText(results)
}

export function answeredText(results: readonly PingResult[]): string {
  const sent = results.reduce((sum, result) => sum + result.sent, 0)
  const received = results.reduce((sum, result) => sum + result.received, 0)
  return `${received} of ${sent} pings answered\n`
}

export function pingText(result: PingResult, terminal: Terminal): string {
  const time = result.averageMs === null ? 'no answer' : `${result.averageMs.toFixed(3)} ms on average`
  const good = mark(result.received === result.sent, terminal)
  return `${good} ${result.from} to ${result.to}: ${result.received} of ${result.sent} answered, ${time}\n`
}

export function iperfText(result: IperfResult, terminal: Terminal): string {
  // The network has not caused these losses.
  const overflows = result.overflowedPackets
    ? `, ${result.overflowedPackets} of them by a full socket buffer in ${result.to}`
    : ''
  const details =
    result.protocol === 'tcp'
      ? `${result.retransmits ?? 0} retransmits`
      : `${result.lostPackets} of ${result.packets} datagrams lost${overflows}`
  const rate = formatBitrate(result.bitsPerSecond)
  const text = `${result.protocol.toUpperCase()} ${rate} in ${result.seconds.toFixed(1)} s, ${details}`
  return paragraph(text, terminal, `${result.from} to ${result.to}: `)
}

/** Commands to try with a new lab, ready to paste. */
export function suggestions(report: LabReport, alias = aliasLine()): string {
  const [first] = report.pods
  const last = report.pods.at(-1)
  const name = labFlag(report.name)
  const line = (words: readonly string[], ...program: string[]) =>
    `  ${shellCommand('flannelette', 'lab', ...words, ...name, ...program)}`
  const lines = [line(['status']), line(['ping', 'all'])]
  if (first !== undefined && last !== undefined && first !== last) {
    lines.push(
      line(['iperf', first.name, last.name]),
      line(['exec', first.name], '--', 'ping', '-c', '3', last.address),
    )
  }
  lines.push(line(['web']), line(['fault', 'loss', '1']), line(['heal']), line(['down']))
  return `try next:\n${alias}${lines.join('\n')}\n${lessonHint(report)}`
}

/** Articles about flannel with etcd read the kernel's ARP and FDB entries, which only a kernel VTEP has. */
function lessonHint({ options, hosts }: LabReport): string {
  const hasVteps = LAB_BACKEND_ROWS[options.backend].nextHop === 'vtep-mac'
  if (!options.etcd || !hasVteps || hosts.some(({ dataplane }) => dataplane !== 'userspace')) return ''
  return `
All hosts forward in userspace, so flannel.1 has no ARP and FDB entries.
To see them, take this lab down and start the lab of the lesson "flannel by hand":
  flannelette lab up --etcd --kernel host1 --daemon-arg=--ip-masq
`
}

/** Returns the line that defines `flannelette` for the hints that follow it; empty if the shell finds that program. */
export function aliasLine(program = uninstalledProgram()): string {
  return program === null ? '' : `  alias flannelette=${shellWord(program)}\n`
}

/** Returns the words that start this build if it was not started as an installed `flannelette`, as in a clone. */
export function uninstalledProgram(script = process.argv[1] ?? ''): string | null {
  if (basename(script) !== 'main.js' && isInstalled('flannelette')) return null
  return shellCommand(...withOwnProgram(['flannelette']))
}

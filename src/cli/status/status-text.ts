// A status report as text, on one screen; details only for items that need attention.

import { type Diagnosis, diagnosisText, notAnswering } from '../../base/diagnosis.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { table } from '../../base/table.ts'
import { mark, paint, shown, type Terminal } from '../../base/terminal.ts'
import { formatBytes, formatSpan, pluralize, withEscapedStrings } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import type { BackendRow } from '../../config/backend-rows.ts'
import { tunnelTransport } from '../../host/tunnel-transport.ts'
import { traitsOf } from '../../model/status/conditions.ts'
import type { DaemonStatus, DataplaneName, PeerStatus } from '../../model/status/daemon-status.ts'
import { droppedPackets } from '../../model/status/drop-counts.ts'
import { hubNameOf } from '../../model/status/hub.ts'
import { localStoreNote } from '../../model/status/local-store.ts'
import { nameOfNode, uniqueNames } from '../../model/status/node-names.ts'
import { isSilent, type PeerState } from '../../model/status/peer-watch.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import {
  endInWords,
  endOf,
  isForwarding,
  outageInWords,
  responseInWords,
  stateInWords,
} from '../../model/status/status-line.ts'
import { membersInWords } from '../../model/status/store-health.ts'
import { sessionTotals } from '../../model/status/wireguard-status.ts'
import type { StatusReport } from './status-report.ts'

/** Most peers on one screen, those that need attention first; `-o wide` shows all. */
const PEERS_SHOWN = 15
const DROPS_SHOWN = 8
const WARNINGS_SHOWN = 8
/** Width of the names in front of the node's facts. */
const NAME_COLUMNS = 11

/** `nowMs` is the wall clock; `wide` shows everything. */
export function statusText(given: StatusReport, terminal: Terminal, nowMs: number, wide: boolean): string {
  const report = withEscapedStrings(given)
  const parts = [
    diagnosisText(diagnoseStatus(report), terminal),
    warningsText(report, terminal, wide),
    heading(report, terminal) + facts(report, terminal, nowMs),
    peersText(report, terminal, nowMs, wide),
    dropsText(report, terminal, wide) + probesText(report),
    wide ? featuresText(report, terminal) : '',
  ]
  return shown(parts.filter(Boolean).join('\n'), terminal)
}

/** The output of `-o name`: one peer per line. */
export function peerNames({ status }: StatusReport): string {
  return status.peers.map(({ publicIp }) => `peer/${publicIp}\n`).join('')
}

function heading({ daemon, status }: StatusReport, terminal: Terminal): string {
  const state = daemon === 'dead' ? (endOf(status)?.replace('-', ' ') ?? 'not answering') : stateInWords(status)
  // A newer daemon may have a dataplane that this version lacks.
  const how = DATAPLANES_IN_WORDS[status.dataplane]?.(status) ?? `${status.dataplane} dataplane, ${status.driver}`
  const why = status.dataplaneWhy == null ? '' : ` (${status.dataplaneWhy})`
  const who = status.lease?.nodeName ?? status.lease?.publicIp ?? status.node?.underlayAddress ?? 'this node'
  return paragraph(`${who} ${state} · ${how}${why} · pid ${status.pid}`, terminal, 'node'.padEnd(NAME_COLUMNS))
}

const DATAPLANES_IN_WORDS: Readonly<Record<DataplaneName, (status: DaemonStatus) => string>> = {
  userspace: ({ driver }) => `userspace dataplane, ${driver}`,
  kernel: () => 'kernel dataplane',
  wireguard: ({ wireguard }) => `WireGuard of ${wireguard?.program ?? 'the kernel'}`,
  routes: () => 'routes of the kernel, no tunnel',
  cloud: () => 'routes of the cloud, no tunnel',
  commands: () => 'commands of the extension',
  none: () => 'no dataplane',
}

function deviceInWords({ device, mtu, vni, port }: NonNullable<DaemonStatus['node']>, backend: BackendRow): string {
  if (device === '') return `none, MTU ${mtu}`
  const withVni = backend.nextHop === 'vtep-mac' ? `VNI ${vni}, ` : ''
  return `${device}, MTU ${mtu}, ${withVni}${tunnelTransport(backend, port).name}`
}

function facts({ status, storeHealth }: StatusReport, terminal: Terminal, nowMs: number): string {
  const { lease, node, store } = status
  const until = (iso: string | null) => (iso === null ? 'never' : `in ${formatSpan(Date.parse(iso) - nowMs)} (${iso})`)
  const lines =
    lease === null
      ? [['lease', 'none yet']]
      : [
          ['lease', `${[...new Set([lease.subnet, lease.ipv6Subnet])].filter(Boolean).join(' and ')}, ${lease.state}`],
          ['public IP', publicText(lease) + (node === null ? '' : ` on ${node.underlayInterface}`)],
          ['expires', until(lease.expiresAt)],
          ['renewal', until(lease.renewsAt)],
        ]
  if (node !== null) lines.push(['backend', backendOf(status).type])
  if (node !== null) lines.push(['device', deviceInWords(node, backendOf(status))])
  if (node?.ipv6Device) lines.push(['IPv6', `${node.ipv6Device.device}, MTU ${node.ipv6Device.mtu}`])
  const workers = workersInWords(status)
  if (workers !== null) lines.push(['workers', workers])
  if (status.wireguard?.hub) lines.push(['hub', status.wireguard.hub])
  if (status.wireguard?.publicKey) lines.push(['public key', status.wireguard.publicKey])
  // Before the node has a lease, a reachable store may lack the network config.
  const why = store.why === '' ? '' : `: ${store.why}`
  lines.push(['store', store.reachable ? `${responseInWords(store)}${why}` : outageInWords(status)])
  if (storeHealth !== undefined) lines.push(['members', membersInWords(storeHealth.members)])
  lines.push([
    'table',
    `generation ${status.generation}, ${pluralize(status.peers.length, 'peer')}, ${status.pendingPeers} pending`,
  ])
  return lines.map(([name, text]) => paragraph(text!, terminal, name!.padEnd(NAME_COLUMNS))).join('')
}

/** `null` for the default: one worker at normal priority, without a fixed time of polling. */
function workersInWords({ scheduling }: DaemonStatus): string | null {
  if (scheduling === undefined) return null
  const { workers, priority, busyPollUs } = scheduling
  if (workers === 1 && priority === 'normal' && busyPollUs === 0) return null
  const polling = busyPollUs === 0 ? '' : `, polling for ${busyPollUs} microseconds`
  return `${workers} at ${priority === 'realtime' ? 'real-time' : 'normal'} priority${polling}`
}

/** Public addresses of the node: one, or one of each family. */
function publicText({ publicIp, publicIpv6 }: NonNullable<DaemonStatus['lease']>): string {
  return publicIpv6 == null || publicIpv6 === publicIp ? publicIp : `${publicIp} and ${publicIpv6}`
}

function peersText({ daemon, status }: StatusReport, terminal: Terminal, nowMs: number, wide: boolean): string {
  if (status.peers.length === 0) {
    const note = localStoreNote(status.store.name)
    return note === null ? 'no peers\n' : paragraph(note, terminal, 'no peers: ')
  }
  const isPending = ({ ways }: PeerStatus) => (ways ?? []).some(({ way }) => way === 'none')
  const rank = (peer: PeerStatus) => (isSilent(peer) || isPending(peer) ? 0 : 1)
  const sorted = [...status.peers].sort((a, b) => rank(a) - rank(b))
  const listed = wide ? sorted : sorted.slice(0, PEERS_SHOWN)
  const ago = (iso: string | null | undefined) => {
    if (iso === undefined) return '-'
    return iso === null ? 'never' : `${formatSpan(nowMs - Date.parse(iso))} ago`
  }
  const hasPaths = listed.some((peer) => peer.ways != null || hubNameOf(peer) !== undefined)
  const hasNames = listed.some((peer) => nameOfNode(peer) !== undefined)
  const hasSessions = status.wireguard !== undefined
  // Omitted if no path is limited, which is the usual case.
  const limited = listed.some(({ pathMtu = null }) => pathMtu !== null)
  const optional = (drop: number, ...titles: string[]) => titles.map((title) => (wide ? title : { title, drop }))
  const columns = [
    ...(hasNames ? ['NODE'] : []),
    ...['PEER', 'SUBNET', ...(hasPaths ? ['PATH'] : []), 'STATE'],
    ...(hasSessions ? ['HANDSHAKE'] : [...optional(2, 'LAST OUT'), ...optional(3, 'LAST IN')]),
    ...optional(1, 'SENT', 'RECEIVED'),
    ...(limited ? ['PATH MTU'] : []),
  ]
  const rows = listed.map((peer) => {
    const { publicIp, subnet, traffic, ipv6Subnet, vtepMac, expiresAt } = peer
    const { sessions = [] } = peer
    const { lastHandshake, sentBytes, receivedBytes } = sessionTotals(sessions)
    const times = hasSessions ? [lastHandshake] : [traffic?.lastSent, traffic?.lastReceived]
    const counts = hasSessions
      ? [sentBytes, receivedBytes].map(formatBytes)
      : [traffic?.sentPackets, traffic?.receivedPackets].map((packets) => String(packets ?? '-'))
    const endpoints = sessions.flatMap(({ endpoint }) => endpoint ?? []).join(', ') || '-'
    const identity = hasSessions ? [endpoints, sessions[0]?.publicKey ?? '-'] : [vtepMac ?? '-']
    const cells = [
      ...(hasNames ? [nameOfNode(peer) ?? '-'] : []),
      publicIp,
      subnet,
      ...(hasPaths ? [pathOf(peer)] : []),
      daemon === 'dead' && peer.state !== null ? `- last: ${peer.state}` : stateOf(peer, terminal),
      ...times.map(ago),
      ...counts,
      ...(limited ? [String(peer.pathMtu ?? '-')] : []),
    ]
    return wide ? [...cells, ipv6Subnet ?? '-', ...identity, expiresAt ?? 'never'] : cells
  })
  const identityTitles = hasSessions ? ['ENDPOINT', 'PUBLIC KEY'] : ['MAC']
  const text = table(wide ? [...columns, 'IPV6 SUBNET', ...identityTitles, 'EXPIRES'] : columns, rows, terminal)
  const rest = sorted.length - listed.length
  return rest === 0 ? text : `${text}and ${rest} more: -o wide\n`
}

/** `direct`, or both paths if the subnets of the two families take different ones. */
function pathOf(peer: PeerStatus): string {
  const hub = hubNameOf(peer)
  const words: string[] = (peer.ways ?? []).map(({ way }) => (way === 'none' ? 'pending' : way))
  if (hub !== undefined) words.push(`through ${hub}`)
  return [...new Set(words)].join(', ') || '-'
}

const FAILED_STATES: Readonly<Partial<Record<PeerState, string>>> = {
  pending: 'pending',
  'no-answer': 'sending, no answer',
  'never-answered': 'never answered',
}

/** Only a peer that answers has a check mark: `idle`, `sending` and `receiving` prove nothing. */
function stateOf({ state }: PeerStatus, terminal: Terminal): string {
  if (state === null) return 'not counted'
  const failed = FAILED_STATES[state]
  if (failed !== undefined) return `${mark(false, terminal)} ${failed}`
  return `${state === 'active' ? mark(true, terminal) : '-'} ${state}`
}

function dropsText({ drops, status }: StatusReport, terminal: Terminal, wide: boolean): string {
  if (droppedPackets(status) === null) return 'dropped packets are not counted\n'
  if (drops.length === 0) return 'no packet dropped\n'
  const rows = drops
    .slice(0, wide ? drops.length : DROPS_SHOWN)
    .map(({ packets, direction, reason, about }) => [
      String(packets),
      direction,
      paint('yellow', reason, terminal),
      about,
    ])
  const rest = drops.length - rows.length
  const text = table(['DROPPED', 'DIRECTION', 'REASON', { title: 'MEANING', wrap: true }], rows, terminal)
  return `${text}${rest > 0 ? `and ${rest} more reasons: -o wide\n` : ''}`
}

function probesText({ status: { counters } }: StatusReport): string {
  const probes = (counters['inbound.probes'] ?? 0) + (counters['outbound.probes'] ?? 0)
  return probes === 0 ? '' : `${pluralize(probes, 'probe')} of ping, doctor or keepalives ended here\n`
}

function featuresText({ status }: StatusReport, terminal: Terminal): string {
  const rows = Object.entries(status.features).map(([name, feature]) => {
    return [name, mark(feature!.on, terminal), feature!.why]
  })
  return rows.length === 0 ? '' : table(['FEATURE', 'USED', { title: 'WHY', wrap: true }], rows, terminal)
}

function warningsText({ warnings }: StatusReport, terminal: Terminal, wide: boolean): string {
  const listed = wide ? warnings : warnings.slice(0, WARNINGS_SHOWN)
  const rest = warnings.length - listed.length
  const lines = listed.map((warning) => paragraph(warning, terminal, `${paint('yellow', 'warning', terminal)}: `))
  return [...lines, ...(rest > 0 ? [`and ${rest} more warnings: -o wide\n`] : [])].join('')
}

/** Returns the status of a node in one plain sentence, and the command to type next. */
function diagnoseStatus(report: StatusReport): Diagnosis {
  const { daemon, ready, status } = report
  const next = nextWithName(report)
  const host = (status.lease && nameOfNode(status.lease)) ?? 'this host'
  const subject = host === 'this host' ? 'This host' : host
  if (daemon === 'dead' && report.hostFault !== undefined) {
    return { sign: 'bad', sentence: `The daemon of ${host} does not run, and ${report.hostFault.cause}.`, next }
  }
  if (daemon === 'dead') {
    return { sign: 'bad', sentence: `The daemon of ${host} ${endInWords(status, 'does not answer')}.`, next }
  }
  if (!isForwarding(status)) return { sign: 'bad', sentence: `${subject} is not ready${causeText(status)}.`, next }
  if (!ready) return { sign: '!', sentence: `${subject} forwards packets, but has a fault${causeText(status)}.`, next }
  const silent = status.peers.filter(isSilent).map(uniqueNames(status.peers))
  if (silent.length > 0) return { sign: '!', sentence: `${subject} is ready, but ${notAnswering(silent)}.`, next }
  if (report.stateProblem !== undefined) {
    return { sign: '!', sentence: `${subject} is ready, but cannot save its state: ${report.stateProblem}.`, next }
  }
  const { length: peers } = status.peers
  const known = `${subject} is ready, and knows ${peers === 0 ? 'no other host' : pluralize(peers, 'other host')}.`
  if (report.warnings.length === 0) return { sign: 'good', sentence: known, next }
  return { sign: '!', sentence: `${known} It has ${pluralize(report.warnings.length, 'warning')}.`, next }
}

/** Where the report suggests `ping` with an address, people get the host's name, unless another node has it too. */
function nextWithName({ next, status }: StatusReport): string {
  const { lease, peers, leftOut } = status
  const ping = (node: string) => shellCommand('flannelette', 'ping', node)
  const peer = peers.find(({ publicIp }) => `${next} `.startsWith(`${ping(publicIp)} `))
  if (peer?.hostName === undefined) return next
  // `ping` ignores the case of a name.
  const name = peer.hostName.toLowerCase()
  const nodes = [...(lease === null ? [] : [lease]), ...peers, ...leftOut]
  if (nodes.filter((node) => nameOfNode(node)?.toLowerCase() === name).length !== 1) return next
  return ping(peer.hostName) + next.slice(ping(peer.publicIp).length)
}

/** Returns the first clause of the worst condition, as the end of a sentence. The warnings have its whole message. */
function causeText({ conditions = [] }: DaemonStatus): string {
  const worst = conditions.find(({ severity, code }) => severity !== 'notice' && code !== 'node-not-running')
  if (worst === undefined) return ''
  return `: ${traitsOf(worst.code).summary ?? worst.message.split(/[:;] /)[0]}`
}

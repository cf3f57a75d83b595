// Renders doctor's report: as text, short if there are no problems, or as data.
import { table } from '../base/table.ts'
import { mark, markColumn, paint, type Terminal } from '../base/terminal.ts'
import { pluralize } from '../base/text.ts'
import { paragraph } from '../base/wrap.ts'
import type { BundledFile } from '../doctor/bundle.ts'
import { GROUPS, type ReportedFinding, type Severity } from '../doctor/finding.ts'
import type { MatrixRow, TunnelRow } from '../doctor/ping/peer-matrix.ts'

export interface DoctorReport {
  /** ISO 8601. */
  readonly at: string
  readonly findings: readonly ReportedFinding[]
  /** `null` without --peers. */
  readonly peers: readonly MatrixRow[] | null
  /** True if warnings make the host unhealthy. */
  readonly strict: boolean
}

/**
 * Counts findings by severity. `healthy`: no error, and with `strict` no warning either; it determines the exit code.
 */
export function summaryOf({ findings, strict }: DoctorReport) {
  const count = (severity: Severity) => findings.filter((one) => one.severity === severity).length
  const errors = count('error')
  const warnings = count('warning')
  return { healthy: errors === 0 && (!strict || warnings === 0), errors, warnings, unseen: count('unseen') }
}

/** The fields of `-o json`. */
export function doctorData(report: DoctorReport) {
  const { at, findings, peers } = report
  return { at, ...summaryOf(report), findings, peers }
}

const PROBLEMS: readonly Severity[] = ['error', 'warning']

export function doctorText(report: DoctorReport, terminal: Terminal, verbose: boolean): string {
  const wanted = report.findings.filter(({ severity }) => verbose || PROBLEMS.includes(severity))
  const groups = GROUPS.flatMap((group) => {
    const inGroup = wanted.filter((finding) => finding.group === group)
    if (inGroup.length === 0) return []
    return [`${paint('bold', group, terminal)}\n${inGroup.map((one) => findingText(one, terminal)).join('')}`]
  })
  const matrix = report.peers === null ? [] : [matrixText(report.peers, terminal)]
  return [...groups, ...matrix, paragraph(closingLine(report, verbose), terminal)].join('\n')
}

function findingText({ severity, message, remedy, docs }: ReportedFinding, terminal: Terminal): string {
  const line = paragraph(message, terminal, `  ${markColumn(SIGNS[severity], terminal)} `)
  const more = remedy === null ? '' : paragraph(remedy, terminal, '       → ')
  const see = PROBLEMS.includes(severity) ? `       ${paint('dim', docs, terminal)}\n` : ''
  return line + more + see
}

const SIGNS = { ok: 'good', error: 'bad', warning: '!', note: 'i', unseen: '?' } as const

function matrixText(peers: readonly MatrixRow[], terminal: Terminal): string {
  if (peers.length === 0) return 'no peers to probe: no daemon has reported any\n'
  const time = (ms: number | null) => (ms === null ? mark(false, terminal) : `${ms.toFixed(2)} ms`)
  // A separate tunnel of IPv6 has a separate row.
  const ipv6Of = ({ ipv6Ms, ipv6Tunnel }: MatrixRow) => (ipv6Tunnel === undefined ? ipv6Ms : undefined)
  const withIpv6 = peers.some((peer) => ipv6Of(peer) !== undefined)
  const cells = ({ publicIp, subnet, underlayMs, vtepMs, whole, fragmented }: TunnelRow, ipv6Ms?: number | null) => [
    ...[publicIp, subnet, time(underlayMs), time(vtepMs)],
    ...(withIpv6 ? [ipv6Ms === undefined ? '-' : time(ipv6Ms)] : []),
    ...[mark(whole, terminal), mark(fragmented, terminal)],
  ]
  return table(
    [
      'PEER',
      { title: 'SUBNET', drop: 1 },
      'UNDERLAY',
      'TUNNEL',
      ...(withIpv6 ? ['IPV6'] : []),
      'FULL SIZE',
      'FRAGMENTS',
    ],
    peers.flatMap((peer) => [cells(peer, ipv6Of(peer)), ...(peer.ipv6Tunnel ? [cells(peer.ipv6Tunnel)] : [])]),
    terminal,
  )
}

function closingLine(report: DoctorReport, verbose: boolean): string {
  const summary = summaryOf(report)
  const { errors, warnings } = summary
  const checks = new Set(report.findings.map(({ check }) => check)).size
  const notChecked =
    summary.unseen === 0 || verbose
      ? ''
      : `; ${pluralize(summary.unseen, 'thing')} could not be checked (-v says which and why)`
  if (errors + warnings === 0) return `nothing wrong found in ${checks} checks${notChecked}`
  return `${pluralize(errors, 'error')}, ${pluralize(warnings, 'warning')} in ${checks} checks${notChecked}`
}

/** The contents of a bundle, so that the operator can read it before sending it. */
export function bundleText(path: string, files: readonly BundledFile[]): string {
  const rows = files.map(({ name, bytes }) => `  ${String(bytes).padStart(9)}  ${name}\n`).join('')
  return `\n${path} contains, with secrets masked:\n${rows}read it before you send it: tar -xOzf ${path} | less\n`
}

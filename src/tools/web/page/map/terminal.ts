// The command beside a hop, and the rows that it prints. Where no table decides, the command prints the packet.

import { familyOf } from '../../../../base/ip-family.ts'
import { shellCommand } from '../../../../base/shell-command.ts'
import { ENCAPSULATIONS } from '../../../../config/encapsulations.ts'
import { ipOf } from '../../../why/hops/headers.ts'
import type { DropCause, Match, PathHop } from '../../../why/hops/hop.ts'
import { isHeldByDaemon } from '../../path/lookup.ts'
import type { Network } from '../../path/network.ts'
import { rowText } from '../../row-text.ts'

export interface HopTerminal {
  /** Where the command runs, as `lab shell` names it. */
  readonly member: string
  /** `null` for the route table of a cloud. */
  readonly command: string | null
  /** Lines that the command prints; `ip` and `bridge` append flags to them. */
  readonly rows: readonly string[]
  /** The row that matched; `null` if none did. */
  readonly lit: string | null
  /** True if the rows are the peers of a tunnel without VTEPs, which no routing table holds. */
  readonly areOfPeers: boolean
  /** For the rows of a VTEP in userspace: the command that prints them where the VTEP is a device of the kernel. */
  readonly kernelCommand: string | null
}

export const DAEMON_TABLE_COMMAND = shellCommand('flannelette', 'status', '-o', 'table')

/** A lab routes in the namespace of its switch. */
const ROUTER_MEMBER = 'switch'

/** The table that has no row for a packet, by the cause of its drop. */
const MISSES: Partial<Record<DropCause, Match['table']>> = {
  'no-route': 'routes',
  'no-peer': 'routes',
  unroutable: 'routes',
  'no-fdb-entry': 'fdb',
}

/** Returns `null` if no command shows anything of the hop. */
export function terminalAt(network: Network, hop: PathHop): HopTerminal | null {
  const member = hop.place === 'router' ? ROUTER_MEMBER : (hop.place === 'pod' && hop.pod) || hop.host
  const tunnel = network.hosts.find(({ name }) => name === hop.host)?.devices.find((device) => device.tunnel)?.tunnel
  const { engine, nextHop } = ENCAPSULATIONS[tunnel?.encapsulation ?? 'none']
  const matches = tableAt(network, hop)
  const sample = hop.match ?? matches[0]
  if (sample === undefined) {
    const command = packetCommand(hop, engine !== null)
    return command === null ? null : { member, command, rows: [], lit: null, areOfPeers: false, kernelCommand: null }
  }
  const isOfDaemon = isHeldByDaemon(sample.row)
  const hasVtep = nextHop === 'vtep-mac'
  const ofKernel = sample.row.holder === 'kernel' ? kernelCommand(sample) : null
  return {
    member,
    command: isOfDaemon ? DAEMON_TABLE_COMMAND : ofKernel,
    rows: [...new Set(matches.map(({ row }) => rowText(row)))],
    lit: hop.match && rowText(hop.match.row),
    areOfPeers: isOfDaemon && !hasVtep,
    kernelCommand: isOfDaemon && hasVtep ? kernelCommand(sample) : null,
  }
}

function kernelCommand({ table, row }: Match): string {
  if (table === 'fdb') return shellCommand('bridge', 'fdb', 'show', 'dev', row.device)
  if (table === 'neighbours') return shellCommand('ip', 'neigh', 'show', 'dev', row.device)
  const family = familyOf(row.subnet) === 'ipv6' ? ['-6'] : []
  const otherTable = row.table === undefined ? [] : ['show', 'table', row.table]
  return shellCommand('ip', ...family, 'route', ...otherTable)
}

function packetCommand({ device, space, headers }: PathHop, isTraceable: boolean): string | null {
  if (device !== null) return shellCommand('tcpdump', '-envi', device, ...captureWords(headers))
  const ip = ipOf(headers.filter(({ part }) => part === 'packet'))
  if (space !== 'userspace' || !isTraceable || ip === undefined) return null
  return shellCommand('flannelette', 'trace', 'host', ip.destination)
}

/** Returns the filter of tcpdump, and the option that it needs to show what a tunnel carries. */
function captureWords(headers: PathHop['headers']): (string | number)[] {
  const ip = ipOf(headers)
  if (ip === undefined) return []
  const [transport, payload] = headers.slice(headers.indexOf(ip) + 1)
  if (ip.part !== 'tunnel' || transport?.layer !== 'udp' || transport.destinationPort === null)
    return ['host', ip.destination]
  const filter = ['udp', 'port', transport.destinationPort]
  // tcpdump knows VXLAN only on port 4789, and takes 8472 for OTV.
  if (payload?.layer === 'vxlan') return ['-T', 'vxlan', ...filter]
  // It cannot decode an IP packet straight behind UDP, so it prints the bytes.
  return payload?.part === 'packet' ? ['-x', ...filter] : filter
}

/** Returns the rows of the table that decides at a hop; empty if none does. */
function tableAt({ hosts, router }: Network, hop: PathHop): Match[] {
  const { match, place, host, pod, decision } = hop
  const table = match?.table ?? (decision.kind === 'drop' ? MISSES[decision.reason] : undefined)
  if (table === undefined) return []
  const owner = hosts.find(({ name }) => name === host)
  const stack = place === 'pod' ? owner?.pods.find(({ name }) => name === pod) : (owner ?? router)
  const rows: readonly Match['row'][] = (table === 'fdb' ? owner?.fdb : stack?.[table]) ?? []
  const sample = match?.row ?? rows.find((row) => wouldHaveMatched(row, hop))
  const listed = rows.filter((row) => sample !== undefined && listingOf(row) === listingOf(sample))
  return [...listed.map((row) => ({ table, row }) as Match), ...(match ? [match] : [])]
}

/** Returns whether the row is in the table in which the packet has found nothing. */
function wouldHaveMatched(row: Match['row'], { place, headers }: PathHop): boolean {
  if (!('subnet' in row)) return true
  const isInTunnel = place === 'engine' || place === 'tunnel'
  return isInTunnel === isHeldByDaemon(row) && familyOf(row.subnet) === ipOf(headers)?.layer
}

/**
 * Returns the same text for the rows that one command prints. A cloud may have a routing table for each link, and a host
 * has an ARP table and an FDB for each device.
 */
function listingOf(row: Match['row']): string {
  const scope = 'subnet' in row ? [familyOf(row.subnet), row.table, row.fromLink] : [row.device]
  return [row.holder, ...scope].join()
}

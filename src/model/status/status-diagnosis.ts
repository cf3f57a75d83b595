// The status of a node in one plain sentence, and the command to type next.
import { type Diagnosis, notAnswering } from '../../base/diagnosis.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { pluralize } from '../../base/text.ts'
import { traitsOf } from './conditions.ts'
import type { DaemonStatus } from './daemon-status.ts'
import { nameOfNode, uniqueNames } from './node-names.ts'
import { isSilent } from './peer-watch.ts'
import { endInWords, isForwarding } from './status-line.ts'
import type { StatusReport } from './status-report.ts'

export function diagnoseStatus(report: StatusReport): Diagnosis {
  const { daemon, ready, status } = report
  const next = nextWithName(report)
  const host = (status.lease && nameOfNode(status.lease)) ?? 'this host'
  const subject = host === 'this host' ? 'This host' : host
  if (daemon === 'dead') {
    return { sign: 'bad', sentence: `The daemon of ${host} ${endInWords(status, 'does not answer')}.`, next }
  }
  if (!isForwarding(status)) return { sign: 'bad', sentence: `${subject} is not ready${causeText(status)}.`, next }
  if (!ready) return { sign: '!', sentence: `${subject} forwards packets, but has a fault${causeText(status)}.`, next }
  const silent = status.peers.filter(isSilent).map(uniqueNames(status.peers))
  if (silent.length > 0) return { sign: '!', sentence: `${subject} is ready, but ${notAnswering(silent)}.`, next }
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

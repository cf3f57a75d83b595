// What `flannelette status` finds on a host of `init` or `join` that its daemon cannot report. A start that fails leaves the
// status of the previous run, and the daemon does not see the packets that a firewall drops.
import { FlanneletteError } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { WRITE_TLS_FILES } from '../../model/status/setup-remedies.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { closedPortsOf, closedPortText, isCutOffByFirewall, readPortFacts } from '../../setup/closed-ports.ts'
import { readTlsMaterial } from '../../setup/etcd/client.ts'
import { readMemberPort } from '../../setup/etcd/layout.ts'
import { NODE_TLS } from '../../setup/members/read-health.ts'
import { nodeUnderlayFault } from '../../tools/node/family.ts'
import type { StatusReport } from './status-report.ts'

export async function findHostFault({ daemon, status }: StatusReport, role: SetupRole): Promise<HostFault | null> {
  const ofFiles = tlsFault(role)
  // A daemon that runs reports its underlay itself.
  if (ofFiles !== null || daemon === 'running') return ofFiles
  // Without `ip`, doctor names that as the fault.
  const links = await showJson<LinkInfo>('ip', ['address', 'show']).catch(() => null)
  return links === null ? null : nodeUnderlayFault(status, links)
}

function tlsFault(setupRole: SetupRole): HostFault | null {
  // Only root may read the key.
  if (setupRole === 'external' || process.geteuid?.() !== 0) return null
  try {
    readTlsMaterial(NODE_TLS)
    return null
  } catch (error) {
    if (!(error instanceof FlanneletteError)) throw error
    return { cause: error.message, remedy: WRITE_TLS_FILES[setupRole] }
  }
}

/** Resolves with the rules that this host needs if its firewall cuts the tunnel, and else with an empty text. */
export async function cutOffText(stateDirectory: string): Promise<string> {
  const facts = await readPortFacts(stateDirectory)
  if (!(await isCutOffByFirewall(facts))) return ''
  const closed = closedPortsOf(facts, readMemberPort())
  return closed.map((port) => paragraph(closedPortText(port), terminalOf(process.stderr))).join('')
}

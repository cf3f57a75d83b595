// What `flannelette status` says about the firewall of a node of `init` or `join`. The daemon does not see dropped packets.
import { terminalOf } from '../base/terminal.ts'
import { paragraph } from '../base/wrap.ts'
import { closedPortsOf, closedPortText, isCutOffByFirewall, readPortFacts } from '../setup/ports/closed-ports.ts'
import { readMemberPort } from '../setup/store/etcd/layout.ts'

/** Resolves with the rules that this host needs if its firewall cuts the tunnel, and else with an empty text. */
export async function cutOffText(stateDirectory: string): Promise<string> {
  const facts = await readPortFacts(stateDirectory)
  if (!(await isCutOffByFirewall(facts))) return ''
  const closed = closedPortsOf(facts, readMemberPort())
  return closed.map((port) => paragraph(closedPortText(port), terminalOf(process.stderr))).join('')
}

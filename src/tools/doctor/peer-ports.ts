// The source ports of a peer are an assumption (host/source-ports.ts). This corrects it by whether the peer responds.
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { type Flow, fromPorts } from '../../host/flows.ts'
import type { PortRange } from '../../host/packet.ts'
import { usualSourcePorts } from '../../host/source-ports.ts'
import { atMostWarning, type Finding } from '../node/finding.ts'
import { blockOf } from '../why/passage.ts'
import { type Facts, knownBackend } from './facts.ts'
import { firewallFindings } from './flow-findings.ts'
import { answersBy } from './responding-peers.ts'

export function tunnelFirewallFindings(flows: readonly Flow[], ruleset: HostRuleset, facts: Facts): Finding[] {
  const responses = answersBy('publicIp', facts)
  const heard = new Set(facts.view.peers.filter(({ state }) => state === 'active').map(({ publicIp }) => publicIp))
  const { encapsulation } = knownBackend(facts)
  const usualPorts = ({ packet }: Flow) => usualSourcePorts({ encapsulation, port: packet.destinationPort! })

  const corrected = flows.flatMap((flow) => {
    const responds = isFromPeer(flow) && (responses.get(flow.peer!) ?? heard.has(flow.peer!))
    return responds ? fromAdmittedPorts(flow, usualPorts(flow), ruleset) : flow
  })
  const found = firewallFindings(corrected, ruleset)
  if (found.length > 0) return found

  const ofSilentPeers = flows.filter((flow) => isFromPeer(flow) && responses.get(flow.peer!) === false)
  const alternatives = ofSilentPeers.flatMap((flow) => usualPorts(flow).flatMap((ports) => fromPorts(flow, ports)))
  return firewallFindings(alternatives, ruleset).map((finding) => ({
    ...atMostWarning(finding),
    message: `a peer does not respond, and its dataplane or version may differ from what its lease suggests: ${finding.message}`,
  }))
}

function isFromPeer({ packet, peer, sourcePorts }: Flow): boolean {
  return packet.direction === 'input' && peer !== undefined && sourcePorts !== undefined
}

/** A peer whose packets arrive does not send from a range that is closed. With `--source-ports 1` it has the tunnel's port. */
function fromAdmittedPorts(flow: Flow, usual: readonly PortRange[], ruleset: HostRuleset): Flow[] {
  const isClosed = (ports: PortRange) =>
    fromPorts(flow, ports).every(({ packet }) => blockOf(ruleset, [packet])?.kind === 'dropped')
  if (!isClosed(flow.sourcePorts!)) return [flow]
  const port = flow.packet.destinationPort!
  const admitted = [...usual, { first: port, last: port }].find((ports) => !isClosed(ports))
  return admitted === undefined ? [flow] : fromPorts(flow, admitted)
}

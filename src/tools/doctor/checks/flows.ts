// Checks of what the firewall and the routing of this host do to the packets of the tunnel and of pods. The tables of the
// other files list them, each in its group.

import { familyOf } from '../../../base/ip-family.ts'
import { memoizeByObject } from '../../../base/memoize.ts'
import { placeholder, sh, step, steps } from '../../../base/remedy.ts'
import { peerPodAddressFault } from '../../../host/faults/devices.ts'
import { podsWithin } from '../../../host/faults/pod-links.ts'
import { missingLocalRouteFault, missingRuleFault } from '../../../host/faults/routes.ts'
import { findMasquerading } from '../../../host/firewall/remedy/masquerading.ts'
import { reachableRules, ruleMatches } from '../../../host/firewall/verdict/reachable-rules.ts'
import { type BaseChain, describeRule, type HostRuleset } from '../../../host/firewall/verdict/ruleset.ts'
import { firewallVerdict } from '../../../host/firewall/verdict/verdict.ts'
import {
  type Flow,
  fromPorts,
  MAX_CHECKED_PEERS,
  networkOfAddress,
  podFlows,
  tunnelFlows,
} from '../../../host/flows.ts'
import { routeQueryOf } from '../../../host/kernel-queries.ts'
import { linkNamed, linkWithAddress } from '../../../host/links.ts'
import { describePacket, type PortRange } from '../../../host/packet.ts'
import { describePolicyRule, discardingRule } from '../../../host/routes/policy-rules.ts'
import { usualSourcePorts } from '../../../host/source-ports.ts'
import { tunnelTransport } from '../../../host/tunnel-transport.ts'
import { launchStep } from '../../../model/status/launch.ts'
import { FAMILY_TOOLS } from '../../node/family.ts'
import {
  atMostWarning,
  error,
  type Finding,
  faultFinding,
  note,
  ok,
  shownNote,
  unreadable,
  warning,
} from '../../node/finding.ts'
import { blockOf } from '../../why/passage.ts'
import { answersBy } from '../evidence.ts'
import { type Facts, knownBackend, overlayNames, tunnelPorts } from '../facts.ts'
import { firewallFindings, onePerCause, routeFindings } from '../flow-findings.ts'
import { type NeededFlows, neededFlows } from '../needed-flows.ts'
import { defaultDeviceIn } from '../node-flows.ts'

export function firewallPort(facts: Facts): Finding[] {
  const [first, ...more] = tunnelPorts(facts)
  const packets = [tunnelTransport(knownBackend(facts), first).shortName, ...more].join(' and ')
  return evaluateFirewall(facts, `the firewall accepts ${packets} from and to peers`, (ruleset) => {
    const found = tunnelFirewallFindings(flowsOf(facts).tunnel, ruleset, facts)
    return found.length > 0 ? found : newcomerFindings('tunnel', ruleset, facts)
  })
}

export function storePortsOpen(facts: Facts): Finding[] {
  const { storeClients, storeMembers, toStore } = flowsOf(facts)
  // A firewall that flannelette keeps admits a member when it is added.
  const toCheck = storeMembers.filter(({ isForLater }) => !(isForLater && facts.hasKeptFirewall))
  if (facts.storePorts === undefined && toStore.length === 0) return []
  const ports = facts.storePorts === undefined ? 'connections to' : `TCP ${facts.storePorts.join(' and ')} for`
  // A store of one member works without the second port, so the running first host only gets a note of it.
  const isAlone = facts.view.status?.setupRole === 'first' && storeMembers.every(({ isForLater }) => isForLater)
  return evaluateFirewall(facts, `the firewall accepts ${ports} the store`, (ruleset) => {
    const ofClients = findingsFor('other hosts need the store', storeClients, ruleset)
    const ofMembers = findingsFor('additional members of the store need this port', toCheck, ruleset)
    return [
      ...(ofClients.length > 0 ? ofClients : newcomerFindings('store', ruleset, facts)),
      ...ofMembers.map((found) => (isAlone ? note(found.message, found.remedy) : found)),
      ...findingsFor('this host needs the store', toStore, ruleset),
    ]
  })
}

/** @param need what the flows are for, as a clause */
function findingsFor(need: string, flows: readonly Flow[], ruleset: HostRuleset): Finding[] {
  return firewallFindings(flows, ruleset).map((found) => ({ ...found, message: `${need}: ${found.message}` }))
}

/** A hub that has peers may admit only their addresses on purpose. */
function newcomerFindings(kind: Flow['kind'], ruleset: HostRuleset, facts: Facts): Finding[] {
  const flows = flowsOf(facts).newcomers.filter((flow) => flow.kind === kind)
  const need = 'this host is the hub, and a new host may come from any address'
  const errors = findingsFor(need, flows, ruleset).filter(({ severity }) => severity === 'error')
  return errors.map(({ message, remedy }) => shownNote(message, remedy))
}

/**
 * The daemon appends its forward rules to the chain FORWARD of iptables. They accept the packets of pods in front of the
 * policy that Docker and ufw set, so that policy is no blocker of a start.
 */
function withRulesToCome(ruleset: HostRuleset, { view, start, installed, kernel }: Facts): HostRuleset {
  const willAppendRules = start?.appendsForwardRules ?? installed.iptables
  if (view.status?.node != null || !willAppendRules) return ruleset
  const writers = (kernel?.writers ?? []).filter(({ sets }) => sets.includes('forward')).map(({ program }) => program)
  const isOurs = (program: string) => /^ip6?tables$/.test(program) || writers.includes(program)
  const chains = ruleset.chains.map((base): BaseChain => {
    const { program, table, chain } = base.name
    return isOurs(program) && table === 'filter' && chain === 'FORWARD' ? { ...base, policy: 'accept' } : base
  })
  return { ...ruleset, chains }
}

export function forwardPolicy(facts: Facts): Finding[] {
  const flows = forwardedFlows(facts)
  if (flows.length === 0 && facts.hostFlows.readable)
    return [note('the firewall is checked for pods once they have a bridge')]
  return evaluateFirewall(facts, 'the firewall forwards TCP, UDP and ICMP between pods', (present) => {
    const ruleset = withRulesToCome(present, facts)
    return [...firewallFindings(flows, ruleset), ...neighbourFindings(facts, ruleset)]
  })
}

/** Common rules for these messages read the hop limit, which leaves a doubt on a healthy host. */
function neighbourFindings(facts: Facts, ruleset: HostRuleset): Finding[] {
  if (ruleset.unread.length > 0) return []
  const found = firewallFindings(flowsOf(facts).neighbours, ruleset)
  return found.map((finding) => (finding.severity === 'warning' ? note(finding.message) : finding))
}

export function podsDns(facts: Facts): Finding[] {
  const { engineDns, localQueries, peerQueries } = flowsOf(facts)
  // One search for all of them, so that one remedy has all rules.
  const flows = [...engineDns, ...localQueries, ...peerQueries]
  if (flows.length === 0) return []
  const clients = peerQueries.length === 0 ? 'containers' : 'containers and other hosts'
  return evaluateFirewall(facts, `the firewall accepts DNS queries from ${clients} to this host`, (ruleset) =>
    findingsFor(`${clients} need DNS`, flows, ruleset),
  )
}

export function podsMasqueraded(facts: Facts): Finding[] {
  if (facts.view.status?.node == null) return []
  return evaluateFirewall(facts, 'no rule changes the source of packets between pods', (ruleset) => {
    const flows = forwardedFlows(facts).filter(({ kind }) => kind === 'pods')
    const found = findMasquerading(flows, ruleset).flatMap(({ cause, remedy, flows }) =>
      onePerCause(flows, () => ['', warning(cause, remedy)]),
    )
    const dropCauses = firewallFindings(flows, ruleset).filter(({ severity }) => severity !== 'note')
    if (dropCauses.length === 0) return found
    const unread = dropCauses.filter(({ severity }) => severity === 'unseen')
    const later = note('the source of packets between pods is checked once they pass: see forward-policy')
    return [...found, ...(unread.length > 0 ? unread : [later])]
  })
}

/** Only with `--ip-masq`: otherwise the operator decides how pods reach other networks. */
export function podsOutside(facts: Facts): Finding[] {
  const { view } = facts
  const flows = flowsOf(facts).outside
  if (flows.length === 0) return []
  const requests = flows.filter(isRequest)
  const lacksRules = view.status?.conditions.some(({ code }) => code === 'masquerade-missing') ?? false
  const fine = 'packets of pods to other networks are forwarded and masqueraded'
  const found = evaluateFirewall(facts, fine, (ruleset) => {
    // The operator may have closed the outside on purpose.
    const dropCauses = [...outsideFindings(flows, ruleset), ...discardedByRule(requests, facts, ruleset)]
    const exempted = requests
      .filter(({ packet }) => packet.protocol === 'tcp')
      .flatMap((flow) => unmasqueraded(flow, ruleset, facts))
    if (!lacksRules || exempted.length === 0) return [...dropCauses, ...exempted]
    return [...dropCauses, note('masquerading is checked once the daemon can write its rules: see daemon')]
  })
  return found.map(explainOutsideAddress)
}

function isRequest({ packet }: Flow): boolean {
  return packet.state === 'new'
}

/** A rule for a single pod or port is only a note, which is shown if packets are certain to be dropped. */
function outsideFindings(flows: readonly Flow[], ruleset: HostRuleset): Finding[] {
  const isDropped = flows.filter(isRequest).some(({ packet }) => blockOf(ruleset, [packet])?.kind === 'dropped')
  return firewallFindings(flows, ruleset).map((found) =>
    found.severity === 'note' && isDropped ? { ...found, isAlwaysShown: true } : atMostWarning(found),
  )
}

/** A policy rule may single out any pod. */
function discardedByRule(flows: readonly Flow[], facts: Facts, ruleset: HostRuleset): Finding[] {
  const ofEachPod = flows.flatMap((flow) =>
    podsWithin(facts, flow.network ?? 'all')
      .filter(({ port }) => port.master === flow.packet.inputDevice)
      .map(({ address }) => ({ ...flow, packet: { ...flow.packet, source: address.local } })),
  )
  return onePerCause([...ofEachPod, ...flows], ({ packet }) => {
    const rule = discardingRule({ packet: { ...packet, destination: packet.destination! } }, facts.rules)
    if (rule === undefined || routeQueryOf({ rules: facts.rules, ruleset }, packet).mark !== 0) return null
    const name = describePolicyRule(rule)
    const listing = sh`ip ${packet.family === 'ipv6' ? '-6' : '-4'} rule show`
    const message = `${describePacket(packet)} is discarded by rule "${name}"`
    return [
      `${packet.family} ${name}`,
      warning(
        message,
        step(
          'Unless that is intended, find the routing policy rule in this list, and delete it by its priority.',
          listing,
        ),
      ),
    ]
  })
}

function explainOutsideAddress(finding: Finding): Finding {
  if (finding.severity === 'unseen' || finding.remedy === null) return finding
  return {
    ...finding,
    message: `${finding.message}; the destination is only an example of an internet address, and no packet was sent`,
  }
}

/** The chains of kube-proxy and portmap masquerade only the packets that those programs send there. */
function hasMasqueradeRule(packet: Flow['packet'], ruleset: HostRuleset): boolean {
  const chains = ruleset.chains.filter(({ families }) => families.includes(packet.family))
  const masquerading = reachableRules(
    { ...ruleset, chains },
    ({ chain, actions = [] }) => /^(flannel|post)/i.test(chain) && actions.includes('masquerade'),
  )
  return masquerading.some((rule) => ruleMatches(rule, packet) !== false)
}

function unmasqueraded({ packet }: Flow, ruleset: HostRuleset, { view }: Facts): Finding[] {
  const verdict = firewallVerdict(ruleset, packet)
  if (verdict.kind !== 'accepted' || verdict.source.kind === 'translated') return []
  const what = describePacket(packet)
  const remedy = steps(
    step(
      'Find the rule that exempts the packet from NAT, and remove it unless it is intended.',
      sh`${`${FAMILY_TOOLS[packet.family].filterProgram}-save`}`,
    ),
    step('Also search the nftables rules.', sh`nft list ruleset`),
  )
  if (verdict.source.kind === 'unknown') {
    const rule = describeRule(verdict.source.rule)
    return [warning(`it is not known whether ${what} is masqueraded: cannot evaluate ${rule}`, remedy)]
  }
  if (!hasMasqueradeRule(packet, ruleset)) {
    const message = `the masquerade rule of --ip-masq is missing, so ${what} keeps its source`
    const advice = steps(
      'A reload of the firewall may have deleted the rule.',
      launchStep('If the rule is not back within seconds, restart the daemon.', 'restart', view.status?.launch),
    )
    return [warning(message, advice)]
  }
  const last = verdict.rule === null ? '' : `; the last rule that accepts it is ${describeRule(verdict.rule)}`
  return [warning(`${what} is not masqueraded in spite of --ip-masq${last}`, remedy)]
}

export function routeLookup(facts: Facts): Finding[] {
  const { hostFlows, view, settings } = facts
  if (!view.alive) return []
  if (!hostFlows.readable) return [unreadable(`route lookups: ${hostFlows.why}`)]
  // Without forwarding the kernel has no route for any packet of a pod, which the check ip-forward reports.
  const flows = hostFlows.value.flows.filter(({ packet: { direction, family } }) => {
    return direction !== 'forward' || settings.get(FAMILY_TOOLS[family].forwarding.replaceAll('.', '/')) !== '0'
  })
  if (flows.length === 0) return []
  const [lostRoute] = flows.flatMap((flow) => missingLocalRoute(flow, facts))
  if (lostRoute !== undefined) return [lostRoute]
  const [duplicate] = flows.flatMap((flow) => heldPodAddress(flow, facts))
  if (duplicate !== undefined) return [duplicate]
  const found = routeFindings(flows, answersBy('publicIp', facts))
  const rest = view.peers.length - MAX_CHECKED_PEERS
  if (rest > 0 && (facts.survey?.isBrief ?? true)) {
    const message = `routes and firewall for ${rest} more peers are not checked`
    found.push(note(message, step('Check any single peer.', sh`flannelette ping ${placeholder('NODE')}`)))
  }
  return found.length > 0 ? found : [ok('the kernel routes packets from and to peers as the daemon intends')]
}

/** Returns an error if the kernel would forward a packet to an address of this host. */
function missingLocalRoute({ packet: { direction, destination = '' }, routing }: Flow, facts: Facts): Finding[] {
  const isForwarded =
    direction === 'input' && routing?.rule === null && routing.hops.some(({ device }) => device !== 'lo')
  const holder = isForwarded ? linkWithAddress(facts, destination) : undefined
  if (holder === undefined) return []
  const fault =
    missingRuleFault(facts.rules, destination, 'local') ?? missingLocalRouteFault(destination, holder.ifname)
  return [error(fault.cause, fault.remedy)]
}

/** Returns an error if the kernel keeps the packets for the pod of a peer, because this host has its address. */
function heldPodAddress({ kind, packet: { direction, destination = '' }, routing }: Flow, facts: Facts): Finding[] {
  const isKept = kind === 'pods' && direction === 'output' && routing?.entry?.type === 'local'
  const holder = isKept ? linkWithAddress(facts, destination) : undefined
  return holder === undefined ? [] : [faultFinding(peerPodAddressFault(destination, holder))]
}

/** Without a running daemon no packet is lost yet, and its rules may still be missing. */
function evaluateFirewall(
  { hostFlows, view }: Facts,
  fine: string,
  evaluate: (ruleset: HostRuleset) => Finding[],
): Finding[] {
  if (!hostFlows.readable) return [unreadable(`firewall: ${hostFlows.why}`)]
  const found = evaluate(hostFlows.value.ruleset)
  if (found.length === 0) return [ok(fine)]
  return view.alive ? found : found.map(atMostWarning)
}

const flowsOf = memoizeByObject((facts: Facts): NeededFlows => {
  const { hostFlows, subnetFile, names, start } = facts
  const { address, questions = [] } = names?.service ?? {}
  return neededFlows({
    ...facts,
    ofPeers: hostFlows.readable ? hostFlows.value.flows : [],
    ofNextStart: flowsOfNextStart(facts),
    startsBehindNat: start?.underlay != null && !start.underlay.addresses.includes(start.underlay.publicIp),
    // doctor asks this node's name server if it is enabled or a container uses it.
    nameServer: questions.find(({ server }) => server === address)?.server,
    ipMasq: subnetFile.readable && /^FLANNEL_IPMASQ=true$/m.test(subnetFile.value ?? ''),
  })
})

function forwardedFlows(facts: Facts): Flow[] {
  const { relayed, pods } = flowsOf(facts)
  return [...relayed, ...pods]
}

/** Returns the flows of any peer with the choices of the next start, else with flannel's defaults. */
function flowsOfNextStart(facts: Facts): Flow[] {
  const chosen = facts.start?.underlay
  const underlayInterface = chosen?.interface ?? defaultDeviceIn(facts.routes.ipv4)
  const usual = linkNamed(facts, underlayInterface)?.addr_info?.find(({ family }) => family === 'inet')?.local
  const ports = tunnelPorts(facts)
  const { encapsulation } = knownBackend(facts)
  const ofTunnels = (chosen?.addresses ?? [usual]).flatMap((local, index) => {
    const sender = { encapsulation, port: ports[index] ?? ports[0], isUserspace: facts.start?.forwarder !== 'kernel' }
    const family = local === undefined ? 'ipv4' : familyOf(local)
    const underlayNetwork = networkOfAddress(local, facts.links)
    return tunnelFlows({ family, local, peer: undefined, underlayInterface, underlayNetwork, sender })
  })
  return [...ofTunnels, ...podFlows({ family: 'ipv4' }, { device: overlayNames(facts)[0], gateway: null })]
}

/** The source ports of a peer are an assumption (host/source-ports.ts). This corrects it by whether the peer responds. */
function tunnelFirewallFindings(flows: readonly Flow[], ruleset: HostRuleset, facts: Facts): Finding[] {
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

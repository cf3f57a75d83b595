// Checks of the daemon by its status: running, drops, unused peers.

import type { DropReason } from '../../../../dataplane/index.ts'
import { FIRST_HOST, placeholder, type Remedy, remedyText, sh, step, steps } from '../../../base/remedy.ts'
import { linkOperand, pathOperand } from '../../../base/shell-command.ts'
import { pluralize } from '../../../base/text.ts'
import { tunnelTransport } from '../../../host/tunnel-transport.ts'
import type { ConditionStatus } from '../../../model/status/condition-status.ts'
import { SHARED_KEY_REMEDY } from '../../../model/status/conditions/wireguard.ts'
import { type Condition, condition, messageOf, remedyOf, traitsOf } from '../../../model/status/conditions.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import { type DropCount, dropCounts } from '../../../model/status/drop-counts.ts'
import { missingHubAdvice } from '../../../model/status/hub.ts'
import { launchStep } from '../../../model/status/launch.ts'
import { localStoreNote } from '../../../model/status/local-store.ts'
import { vniNotice } from '../../../model/status/notices.ts'
import { isSilent } from '../../../model/status/peer-watch.ts'
import { REMOVE_NODE, repeatedSetup, setPeerPublicIp } from '../../../model/status/setup-remedies.ts'
import type { SetupRole } from '../../../model/status/setup-role.ts'
import { sourceRemedy } from '../../../model/status/source-remedy.ts'
import { backendOf } from '../../../model/status/status-backend.ts'
import { endInWords, isForwarding, stateInWords } from '../../../model/status/status-line.ts'
import { holderName, storeTermsOf } from '../../../model/status/store-terms.ts'
import { error, type Finding, note, ok, oneForAllPeers, unreadable, warning } from '../../node/finding.ts'
import type { PeerView } from '../../node/node-view.ts'
import { crashFinding } from '../../node/pod-crash.ts'
import { hasAnsweredProbe } from '../evidence.ts'
import { type Check, conditionsWith, type Facts, hasEngine, knownBackend, PATH_CHECKS, tunnelPort } from '../facts.ts'
import { silentTunnel } from './peers.ts'

export const DAEMON_CHECKS: readonly Check[] = [
  { id: 'daemon', evaluate: daemon },
  { id: 'host-view', evaluate: hostAccess },
  { id: 'network-namespace', preflight: true, evaluate: networkNamespace },
  { id: 'api-socket', evaluate: apiSocket },
  { id: 'state-directory', preflight: true, evaluate: stateDirectory },
  { id: 'drops', appliesTo: hasEngine, evaluate: drops },
  { id: 'checksums', appliesTo: hasEngine, evaluate: checksums },
  { id: 'silence', appliesTo: hasEngine, causes: [...PATH_CHECKS, 'peer-matrix'], evaluate: silence },
  { id: 'peers', evaluate: peers },
  { id: 'offenders', appliesTo: hasEngine, evaluate: rejectedSources },
  { id: 'duplicate-identity', evaluate: duplicateIdentity },
]

function daemon({ view, podCrash }: Facts): Finding[] {
  if (podCrash?.program === 'flannelette') return [crashFinding(podCrash)]
  const { status, stateDirectory } = view
  if (status === null) {
    if (view.statusProblem !== null) {
      const remedy = "Run doctor as root, or pass the daemon's --state-dir."
      return [unreadable(`${stateDirectory}/status.json cannot be used: ${view.statusProblem}`, remedy)]
    }
    const remedy = steps(
      step(
        'If the daemon is not running, start it with the flags for your network.',
        sh`flannelette run ${placeholder('FLAGS')}`,
      ),
      'If it runs with a different state directory, pass that directory with --state-dir.',
      step('To check this host before the first start, use --preflight.', sh`flannelette doctor --preflight`),
      step('If this node runs flanneld, use --flanneld.', sh`flannelette doctor --flanneld`),
    )
    return [unreadable(`there is no status of a daemon in ${stateDirectory}`, remedy)]
  }
  const { launch } = status
  if (!view.alive) {
    const left = endInWords(status, 'is gone')
    const remedy = steps(
      launchStep('Read the log to see why the daemon exited.', 'log', launch),
      launchStep('Then start the daemon.', 'start', launch),
    )
    return [error(`the daemon ${left}; its last status is from ${status.since}`, remedy)]
  }
  if (view.answers === false) return [note(`the daemon (pid ${status.pid}) was ${status.state} at ${status.since}`)]
  if (status.state === 'ready') return [ok(`the daemon (pid ${status.pid}) is ready`)]
  const why = reasonsOf(status)
  const remedy = steps(
    ...ownRemedies(status),
    launchStep("If the other findings do not explain this, read the daemon's log.", 'log', launch),
  )
  const causes = checksThatExplain(status)
  if (isForwarding(status)) return [{ ...warning(`the daemon is degraded${why}`, remedy), causes }]
  return [{ ...error(`the daemon is ${stateInWords(status)}${why}`, remedy), causes }]
}

/** Empty if only the daemon knows one of its faults: its finding must then be read. */
function checksThatExplain({ conditions = [] }: DaemonStatus): string[] {
  const faults = conditions.filter(isReasonOfState)
  const checks = faults.flatMap(({ code, about }) => {
    if (code === 'peers-incomplete') return 'peer-routes'
    return about === 'cloud' ? 'cloud-routes' : (traitsOf(code).foundBy ?? [])
  })
  return checks.length === faults.length ? checks : []
}

/** Returns the remedies for the faults that only the daemon knows, and which no other finding has therefore. */
function ownRemedies({ conditions = [] }: DaemonStatus): Remedy[] {
  const remedies = conditions
    .filter(({ severity, about }) => severity !== 'notice' && about !== 'peer' && about !== 'cloud')
    .filter(({ code, about }) => about !== 'store' || code === 'store-waiting')
    .filter(({ code }) => code !== 'node-not-running' && !traitsOf(code).foundBy && !traitsOf(code).summary)
    .flatMap(({ remedy }) => remedy || [])
  return [...new Map(remedies.map((remedy) => [remedyText(remedy), remedy])).values()]
}

/** Returns the daemon's reasons for its state, as the end of a sentence. */
function reasonsOf(status: DaemonStatus): string {
  const ofConditions = status.conditions?.filter(isReasonOfState)
  const reasons =
    ofConditions?.map(({ code, message }) => traitsOf(code).summary ?? message) ?? reasonsOfEarlierVersion(status)
  if (reasons.length === 0 && status.store.why !== '') reasons.push(status.store.why)
  return reasons.length === 0 ? '' : `: ${reasons.join('; ')}`
}

/** Leaves out `node-not-running`, which repeats the state. */
function isReasonOfState({ code, severity, about }: ConditionStatus): boolean {
  return severity !== 'notice' && about !== 'peer' && code !== 'node-not-running'
}

/** A daemon of version 0.1.0 lists no conditions; its health contains sentences. */
function reasonsOfEarlierVersion({ health }: DaemonStatus): string[] {
  const failed = (health?.checks ?? []).filter(({ ok }) => !ok).map(({ about }) => about)
  return [...failed, ...(health?.notes ?? [])]
}

/** Checks that the daemon can read its own device, routes and entries. */
function hostAccess({ view }: Facts): Finding[] {
  if (view.status?.conditions === undefined || !view.alive) return []
  const { pid } = view.status
  const found = conditionsWith({ view }, 'host-unreadable')
  if (found.length === 0) return [ok('the daemon can read its host')]
  return found.map(({ message, remedy }) => warning(`the daemon (pid ${pid}): ${message}`, remedy ?? ''))
}

function networkNamespace({ view, inOtherNamespace }: Facts): Finding[] {
  if (!view.alive) return []
  if (!inOtherNamespace) return [ok('doctor and daemon are in the same network namespace')]
  const pid = view.status?.pid
  const message = `the daemon (pid ${pid ?? 'unknown'}) runs in another network namespace: doctor cannot read its devices, routes and firewall`
  const remedy = step(
    "Run doctor in the daemon's namespace.",
    sh`nsenter -t ${pid ?? placeholder('PID')} -n flannelette doctor --state-dir ${view.stateDirectory}`,
  )
  return [error(message, remedy)]
}

function apiSocket({ view, apiSocket: path, apiAnswers }: Facts): Finding[] {
  if (!view.alive) return []
  if (!apiAnswers.readable) return [unreadable(`the daemon's local socket: ${apiAnswers.why}`)]
  if (apiAnswers.value) return [ok('the daemon answers on its local socket')]
  const message = `the daemon does not answer on ${path}`
  const remedy = steps(
    launchStep(
      'If the daemon is still starting, wait. Otherwise, save its log for a bug report.',
      'log',
      view.status?.launch,
    ),
    launchStep('Then restart the daemon.', 'restart', view.status?.launch),
  )
  return [error(message, remedy)]
}

function stateDirectory({ view, stateProblem }: Facts): Finding[] {
  const { stateDirectory: path } = view
  if (stateProblem === null) return view.status === null ? [] : [ok(`${path} is writable`)]
  const word = pathOperand(path)
  const stale = view.status === null ? '' : ', and status.json is out of date'
  const message = `${path}: ${stateProblem}: the daemon cannot persist its lease${stale}`
  const remedy = steps(
    step('Check the free space.', sh`df -h ${word}`),
    step('Check the free inodes.', sh`df -i ${word}`),
    step('Check whether the file system is read-only.', sh`findmnt -T ${word}`),
    'Then free some space, mount a writable file system there, or choose a different --state-dir.',
  )
  return [error(message, remedy)]
}

function listDrops(counts: readonly DropCount[]): string {
  const counted = counts.filter(({ packets }) => packets > 0)
  return counted.map(({ reason, packets }) => `${packets} ${reason}`).join(', ')
}

function drops({ view, laterCounters }: Facts): Finding[] {
  if (!view.alive) return []
  const before = dropCounts(view.status?.counters ?? {})
  if (before.length === 0) return [unreadable('dropped packets: the daemon does not count them now')]
  // Every host sends some multicast, and transfers beside requests are slowed down by drops: they indicate no fault.
  const isRelevant = ({ reason }: DropCount) => reason !== 'link-local-or-multicast' && reason !== 'standing-queue'
  const latest = laterCounters === null ? before : dropCounts(laterCounters)
  const now = latest.filter(isRelevant)
  const known = new Map(before.map(({ direction, reason, packets }) => [`${direction} ${reason}`, packets]))
  const grown = now.flatMap(({ direction, reason, packets }): Finding[] => {
    const more = packets - (known.get(`${direction} ${reason}`) ?? 0)
    const message = `packets are being dropped: ${direction} ${reason}, ${more} in the last second, ${packets} in all`
    return more > 0
      ? [{ ...warning(message, dropRemedy(reason)), causes: DROP_CAUSES[reason as DropReason] ?? [] }]
      : []
  })
  if (grown.length > 0) return grown
  const total = now.reduce((sum, { packets }) => sum + packets, 0)
  if (total === 0) {
    const normal = listDrops(latest)
    return [ok(normal === '' ? 'no packets were dropped' : `only normal drops, which are no fault (${normal})`)]
  }
  const earlier = `${total} packets were dropped earlier (${listDrops(now)})`
  if (laterCounters === null) return [unreadable(`${earlier}, the counters could not be read again`)]
  return [note(`${earlier}, none just now`)]
}

/** The engine delivers a packet with a wrong TCP or UDP checksum, so no drop counter has it. */
function checksums({ view: { alive, status }, laterCounters }: Facts): Finding[] {
  const counter = 'inbound.checksum.bad'
  const before = status?.counters[counter] ?? 0
  const now = laterCounters?.[counter] ?? before
  if (!alive || now === 0) return []
  const message = `${pluralize(now, 'packet')} arrived with a wrong TCP or UDP checksum, which pods discard`
  const device = status?.node?.device ?? placeholder('DEVICE')
  const remedy = steps(
    step('Watch the traffic to find the node that sends these packets.', sh`flannelette trace`),
    step("Turn off the sender's checksum offload.", sh`ethtool -K ${device} tx-checksum-ip-generic off`, 'that node'),
  )
  return [now > before ? warning(message, remedy) : note(`${message}; none just now`, remedy)]
}

/** The checks whose errors explain dropped packets. */
const DROP_CAUSES: Readonly<Partial<Record<DropReason, readonly string[]>>> = {
  'tx-unreachable': PATH_CHECKS,
  'tx-error': PATH_CHECKS,
  'no-route': ['bridge-address'],
  'too-big': ['mtu'],
  'tx-too-big': ['mtu', 'large-packets', 'peer-matrix'],
}

const SEE_OFFENDERS =
  'To see who sends these packets, read the findings of the check "offenders" in the output of doctor.'

/** Remedies for dropped packets, for the reasons whose cause lies outside the daemon. */
const DROP_REMEDIES: Readonly<Partial<Record<DropReason, Remedy>>> = {
  'no-route': step(
    'Pods send to a subnet that no node holds. List the existing subnets.',
    sh`flannelette status -o wide`,
  ),
  'too-big': step(
    "Pods have a larger MTU than the overlay. Compare a pod's MTU with FLANNEL_MTU in subnet.env.",
    sh`ip link show`,
    'the pod',
  ),
  'tx-unreachable': step('The underlay has no route to a peer. Find that peer.', sh`flannelette doctor --peers`),
  'tx-queue-full': steps(
    'Pods send faster than the link can carry, or packets are waiting for hosts that are down.',
    'If the daemon runs in a user namespace, raise the sysctl net.core.wmem_max on the host to at least 4194304, and restart the daemon.',
  ),
  'card-full': steps(
    'Pods send UDP faster than the network card can carry. Lower their rate.',
    step('If the card should be faster, look for a rate limit in its qdisc.', sh`tc -s qdisc`),
  ),
  'tx-nobufs': steps(
    step('The underlay interface is too slow for the pods, or drops frames. Check its queue.', sh`tc -s qdisc`),
    step('Check its drop counters.', sh`ip -s link`),
  ),
  'tx-too-big': steps(
    step(
      'The path to a peer carries smaller packets than the underlay MTU. Find that peer.',
      sh`flannelette doctor --peers`,
    ),
    step('Measure the largest size that passes.', sh`flannelette ping ${placeholder('NODE')}`),
  ),
  'tun-queue-full':
    'Pods send more than this host can forward. See docs/troubleshooting/dataplane.md#low-throughput for tuning.',
  'rx-queue-full':
    'This host receives more than it can forward. See docs/troubleshooting/dataplane.md#low-throughput for tuning.',
  'vni-unknown': 'Another overlay uses this port. Compare Backend.VNI and Backend.Port on all nodes.',
  'vxlan-no-vni': step(
    'Datagrams that are not VXLAN arrive at the tunnel port. Find their sender.',
    sh`tcpdump -ni any udp port ${placeholder('PORT')}`,
  ),
  'inner-destination-mac':
    "Peers use the wrong MAC for this node, because a cloned node or an edit has changed this node's lease. Restart the daemon.",
  'inner-destination-foreign':
    'Peers send packets for a subnet that this node does not hold. Look for an old lease, or for two nodes with the same public address.',
  'unknown-peer': SEE_OFFENDERS,
  'inner-source-spoofed': SEE_OFFENDERS,
  'bad-checksum': "The path or an offload damages packets. Turn off tx-udp-segmentation on the sender's interface.",
}

/** @param reason as in the counters */
export function dropRemedy(reason: string): Remedy {
  return steps(
    DROP_REMEDIES[reason as DropReason],
    `See docs/troubleshooting/dataplane.md#${reason} for an explanation.`,
  )
}

/** Fewer packets sent without a response indicate no fault. */
const ENOUGH_SENT = 100
/** Time after the last response until a peer that is sent to counts as silent, milliseconds. */
const SILENCE_MS = 30_000

function silence(facts: Facts): Finding[] {
  const { status, peers, alive } = facts.view
  const transport = tunnelTransport(knownBackend(facts), tunnelPort(facts))
  if (status === null || !alive || peers.length === 0) return []
  // Counters include keepalives, which a healthy peer may ignore.
  const silent = peers.filter((peer) => isSilent(peer) || (!status.keepaliveSeconds && wasSilent(peer)))
  const { 'outbound.packets.passed': sent, 'inbound.packets.passed': received } = status.counters
  if (silent.length === 0) {
    if (sent === undefined || received === undefined) return [unreadable('traffic: the daemon does not count it now')]
    if (received > 0) return [ok('packets are sent and received')]
    if (sent <= ENOUGH_SENT) return [ok(`no packet received yet, ${sent} packets sent`)]
    if (hasAnsweredProbe(facts)) return [ok(`${sent} packets had no answer, but peers answer probes`)]
    const message = `${sent} packets were sent to peers and none received`
    return [silentTunnel('warning', message, transport, peers[0]!.publicIp)]
  }
  const each = silent.map((peer) => {
    const since = peer.traffic?.lastReceived ?? 'it was added'
    const message = status.keepaliveSeconds
      ? `${peer.publicIp} (${peer.subnet}) does not answer keepalives through the tunnel`
      : `packets are sent to ${peer.publicIp} (${peer.subnet}, ${peer.traffic?.sentPackets} so far), and none received since ${since}`
    return { key: '', peer: peer.publicIp, finding: silentTunnel('warning', message, transport, peer.publicIp) }
  })
  return oneForAllPeers(each)
}

/** Returns whether the last packets to the peer had no response for a long time, even if it is idle now. */
function wasSilent({ traffic }: PeerView): boolean {
  if (traffic == null || traffic.lastSent === null || traffic.sentPackets <= ENOUGH_SENT) return false
  if (traffic.lastReceived === null) return true
  return Date.parse(traffic.lastSent) - Date.parse(traffic.lastReceived) > SILENCE_MS
}

const MAX_SHOWN = 8

/** Shows the first of thousands of findings of one kind, and counts the rest. */
function shortened(found: readonly Finding[]): readonly Finding[] {
  const rest = found.length - MAX_SHOWN
  if (rest <= 0) return found
  return [
    ...found.slice(0, MAX_SHOWN),
    warning(`and ${rest} more of this kind`, step('List all of them.', sh`flannelette status -o wide`)),
  ]
}

function warningOf(one: Condition, role?: SetupRole): Finding {
  return warning(messageOf(one), remedyOf(one, role) ?? '')
}

/** The old lease may have the name of this host too, so only its subnet identifies it. */
function ownAddressRemedy(subnet: string, role: SetupRole): Remedy {
  return steps(
    step(
      `If this host had ${subnet} before it got a new disk, take the subnet back.`,
      repeatedSetup(role, '--same-host'),
    ),
    step('If no host needs the subnet, free it.', sh`flannelette remove-node ${subnet}`, FIRST_HOST),
    'If another host uses the subnet, give that host a different public address.',
  )
}

function leftOutRemedy(peer: DaemonStatus['leftOut'][number], status: DaemonStatus): Remedy {
  const { subnet, publicIp, reason } = peer
  const { setupRole, conditions = [] } = status
  if (reason === 'own-key') return SHARED_KEY_REMEDY
  if (reason === 'incompatible-backend' && conditions.some(({ code }) => code === 'config-changed')) {
    return "This node does not use the store's current network config yet. Fix that finding first."
  }
  const advice = missingHubAdvice(peer, status)
  if (reason === 'own-address' && setupRole !== undefined) {
    const usual = ownAddressRemedy(subnet, setupRole)
    return advice === undefined
      ? usual
      : steps(advice, 'The following steps apply only if the peer is not such a host.', usual)
  }
  const deletion = `delete its ${storeTermsOf(peer).entry}`
  if (advice !== undefined) return steps(advice, `If that host no longer exists, ${deletion}.`)
  const correction =
    publicIp === '0.0.0.0' ? 'Correct the configuration of that peer' : `Correct the configuration on ${publicIp}`
  return setupRole === undefined
    ? `${correction}, or ${deletion}.`
    : steps(`${correction}. On that host, doctor names the cause.`, REMOVE_NODE)
}

function peers({ view }: Facts): Finding[] {
  const { status } = view
  if (status === null || !view.alive) return []
  const leftOut = status.leftOut.map((peer) => {
    const message = `peer ${holderName(peer)} (${peer.subnet}) is not used: ${peer.reason}: ${peer.detail}`
    return warning(message, leftOutRemedy(peer, status))
  })
  const conflicts = status.conflicts.map((example) =>
    warningOf(condition('leases-conflict', '', { count: 1, example }), status.setupRole),
  )
  const pending = condition('peers-pending', '', { count: status.pendingPeers })
  const otherVnis = status.peers.flatMap((peer) => vniNotice(peer, status) ?? [])
  const all = [
    ...shortened(otherVnis.map((one) => error(messageOf(one), remedyOf(one) ?? ''))),
    ...shortened(leftOut),
    ...shortened(conflicts),
    ...(status.pendingPeers === 0 ? [] : [{ ...warningOf(pending), causes: ['peer-routes'] }]),
  ]
  if (all.length > 0) return all
  const alone = status.peers.length === 0 ? localStoreNote(status.store.name) : null
  return [alone === null ? ok(`${pluralize(status.peers.length, 'peer')}, all in use`) : note(`no peers: ${alone}`)]
}

function rejectedSources({ view }: Facts): Finding[] {
  if (view.status === null || !view.alive) return []
  const { offenders: list, dataplane, peers, setupRole } = view.status
  if (dataplane === 'kernel') {
    const hasPort = backendOf(view.status).protocol === 'udp'
    const message = `the kernel dataplane checks no source: any host that reaches ${hasPort ? 'its UDP port' : 'it by IP protocol 4'} can send packets to pods`
    const remedy = `Allow ${hasPort ? 'that port' : 'IP protocol 4'} only from other nodes, or run the daemon with --dataplane userspace.`
    return [note(message, remedy)]
  }
  if (list.length === 0) return [ok('the source check has rejected no packets recently')]
  return list.slice(0, 3).map(({ outerSource, innerSource, reason, packets, lastSeen }) => {
    const message = `${pluralize(packets, 'packet')} from ${outerSource} (inner source ${innerSource}) ${packets === 1 ? 'was' : 'were'} rejected: ${reason}, last ${lastSeen}`
    return warning(message, sourceRemedy({ outerSource, innerSource, reason }, peers, setupRole))
  })
}

const SHARED_ADDRESS_REMEDY = steps(
  step('If the host has a new disk, take its old subnet back.', sh`flannelette join --same-host`, 'that host'),
  step(
    'Or free the subnet that the host does not use.',
    sh`flannelette remove-node ${placeholder('SUBNET')}`,
    FIRST_HOST,
  ),
  setPeerPublicIp('If two nodes are behind the same NAT, give one of them a different public address.'),
)

function duplicateIdentity(facts: Facts): Finding[] {
  const { status } = facts.view
  if (status === null) return []
  const all = [...(status.lease === null ? [] : [status.lease]), ...status.peers]
  const sameMac = duplicates(all.map(({ vtepMac, subnet }) => [vtepMac, subnet])).map(([mac, subnets]) => {
    const message = `the VTEP MAC ${mac} is in the leases of ${subnets.join(' and ')}: only one of these nodes can be reached`
    const remedy =
      'One node is a clone of the other. On one of the two nodes, stop the daemon, delete the files "mac" and "lease.json" in its --state-dir (by default /var/lib/flannelette), and start the daemon again.'
    return error(message, remedy)
  })
  // WireGuard knows its peers by their keys, so several may be behind one address.
  const addresses =
    status.wireguard || backendOf(status).nextHop === 'key'
      ? []
      : all.map(({ publicIp, subnet }) => [publicIp, subnet] as const)
  const ifMoved =
    'If this address belonged to a host that is switched off, start that host, so that it writes its new address into its lease.'
  const sameAddress = duplicates(addresses).map(([address, subnets]) => {
    const remedy =
      status.setupRole === undefined
        ? `Otherwise, delete the lease that ${address} does not use from the store (etcd or Kubernetes). FLANNEL_SUBNET in /run/flannel/subnet.env on that host names the lease in use. If two nodes are behind the same address, give each its own --public-ip.`
        : SHARED_ADDRESS_REMEDY
    const message = `the public address ${address} has the leases ${subnets.join(' and ')}`
    return error(message, steps(ifMoved, remedy))
  })
  const found = [...sameMac, ...sameAddress, ...macTaken(facts)]
  return found.length > 0 || status.wireguard ? found : [ok('VTEP MACs and public addresses are unique')]
}

/** The plain UDP backend has no MAC; leases then contain this placeholder. */
const NO_MAC = '00:00:00:00:00:00'

/** Devices of this host that have the VTEP's MAC. */
function macTaken({ view, links }: Facts): Finding[] {
  const node = view.status?.node ?? null
  if (node === null || node.mac === NO_MAC) return []
  const same = links.filter(({ address, ifname }) => address === node.mac && ifname !== node.device)
  return same.map(({ ifname }) => {
    const remedy = step(
      `Give ${ifname} a different MAC, or delete ${ifname} if nothing needs it. This command changes the MAC.`,
      sh`ip link set ${linkOperand(ifname)} address ${placeholder('MAC')}`,
    )
    return error(`the interface ${ifname} has the same MAC as the overlay device ${node.device}: ${node.mac}`, remedy)
  })
}

/** Returns keys that occur more than once, with their values. */
function duplicates(pairs: readonly (readonly [string | null, string])[]): [string, string[]][] {
  const byKey = new Map<string, string[]>()
  for (const [key, value] of pairs) {
    if (key !== null && key !== NO_MAC) byKey.set(key, [...(byKey.get(key) ?? []), value])
  }
  return [...byKey].filter(([, values]) => new Set(values).size > 1)
}

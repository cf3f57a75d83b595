// Gives a host the subnet of its predecessor. Hosts from one image share a name, and DHCP passes addresses on, so a
// replacement needs `--same-host`. Without that flag it becomes a new node, and is told the command.

import { hostname, networkInterfaces } from 'node:os'
import { formatAddress, formatPrefix, type Ipv4Prefix, type Ipv6Prefix, samePrefix } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { silentLog } from '../../base/log.ts'
import { FIRST_HOST, prefixed, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { type Invitee, parseInvitedUser } from '../../config/invited-user.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { podNetworks } from '../../daemon/node/node-plan.ts'
import { isRefusal } from '../../daemon/store/etcd/failure.ts'
import { readMachineId } from '../../host/machine-id.ts'
import { fitsRange, type NetworkRanges } from '../../model/lease/allocate.ts'
import { makeLease } from '../../model/lease/flannel-json.ts'
import { identifyHost } from '../../model/lease/host-identity.ts'
import { identityOf, type LeaseKey, leaseKey } from '../../model/lease/lease.ts'
import { type LeaseStore, RESPONSE_TIMEOUT_MS } from '../../model/lease/lease-store.ts'
import { type PersistedLease, StateDirectory } from '../../model/state/state-directory.ts'
import { formatSubnetFile } from '../../model/state/subnet-file-text.ts'
import { repeatedSetup } from '../../model/status/setup-remedies.ts'
import { releaseLease } from '../changes/node-removal.ts'
import { setupError } from '../changes/record.ts'
import { STORE_DIRECTORY } from '../etcd/layout.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { isFurtherMember } from '../members/further-member.ts'
import { nodeEtcd } from '../members/store-services.ts'
import type { HostSetup, ReadyNode } from '../node/host-setup.ts'
import { type NetworkHandle, readOwnLease } from '../node-list.ts'
import type { Transport } from '../setup-tools.ts'
import { readKnownHosts } from './known-hosts.ts'
import {
  compareHosts,
  findPredecessors,
  type KnownHost,
  knownHostInWords,
  otherLoginRemedy,
  type PredecessorHost,
  planSuccession,
  type ThisHost,
} from './predecessor.ts'

/** Most hosts of one name that are asked whether they run. */
const MAX_ASKED = 16

export interface HostSuccession {
  readonly predecessor: PredecessorHost
  /** True if the next start of the daemon asks for its subnets. */
  readonly isTaken: boolean
  /** True if it had a further member of the store. */
  readonly wasMember: boolean
}

/** A token, or root: a login with which this host can get a login for another subnet. */
export interface Sponsor {
  /** The host that an invitation is for. */
  readonly invitee: Invitee | null
}

/**
 * For a host that keeps its login. Call it before the node starts. Resolves with `null` if this host has no predecessor.
 * @throws FlanneletteError `setup-failed` if `--same-host` cannot be followed, and those of the store
 */
export async function succeedPredecessor(setup: HostSetup, login: EtcdOptions): Promise<HostSuccession | null> {
  const succession = await findSuccession(setup, login, null)
  if (succession?.isTaken) await startWithSubnets(succession.predecessor, setup, { ...setup.options.run, etcd: login })
  return succession
}

/** As `succeedPredecessor`, but changes nothing. @param login that of the sponsor, if there is one */
export async function findSuccession(
  setup: HostSetup,
  login: EtcdOptions,
  sponsor: Sponsor | null,
): Promise<HostSuccession | null> {
  const { isSameHost = false, isAfterRestore = false } = setup.request
  if (setup.isRepeated && !isSameHost) return null
  const isMadeByInit = setup.record.kind.role !== 'external'
  const network = { ...setup.request, options: { ...setup.options.run, etcd: login }, isMadeByInit, directory: null }
  const candidates = await readCandidates(setup, network, sponsor)
  const predecessor = await chooseStopped(candidates, setup, network)
  if (predecessor === null) return null

  const { evidence, lease } = predecessor
  const blocker = sponsor === null ? loginBlocker(predecessor, setup) : null
  if (isSameHost && blocker !== null) {
    throw setupError(
      `the login of this host is not allowed to use the subnet of ${knownHostInWords(predecessor)}`,
      blocker,
    )
  }
  const isRestoredInPlace = isAfterRestore && evidence.hasAddress && evidence.hasName === true
  const hasReturned = lease === null && identifyHost(evidence) === 'same'
  const isTaken = blocker === null && (isSameHost || isRestoredInPlace || hasReturned)
  const members = isMadeByInit ? await readFurtherMembers(login, network.transport) : []
  return { predecessor, isTaken, wasMember: members.some((address) => address === predecessor.address) }
}

/** Says what the node that runs now has got of its predecessor, and how it gets the rest. */
export function reportSuccession(succession: HostSuccession | null, { status }: ReadyNode, setup: HostSetup): void {
  if (succession === null || status.lease === null) return
  const { predecessor, isTaken, wasMember } = succession
  // In a network with a hub, an address alone says little: many homes use the same ones.
  if (status.wireguard?.hub !== undefined && !isTaken && !predecessor.evidence.hasName) return
  const { report } = setup.request
  const { subnet, publicIp } = status.lease
  const host = knownHostInWords(predecessor)
  if (subnet !== formatPrefix(predecessor.subnets[0])) {
    const remedy =
      loginBlocker(predecessor, setup) ??
      step('Take the subnet over.', repeatedSetup(setup.record.kind.role, '--same-host'))
    if (isTaken)
      report.warn(`this node has the new subnet ${subnet}, because the subnet of ${host} is no longer available`)
    else
      report.warn(
        steps(
          `this node has the new subnet ${subnet}`,
          prefixed(`If it replaces ${host} and needs that subnet, `, remedy),
        ),
      )
    return
  }
  if (isTaken) report.changed(`took over the subnet of ${host}`)
  if (!wasMember || isFurtherMember(STORE_DIRECTORY)) return
  const add = sh`flannelette add-member ${publicIp} member`
  const command = predecessor.address === publicIp ? add : sh`flannelette remove-node ${predecessor.address!} && ${add}`
  report.warn(
    steps(
      `the member of the store at ${predecessor.address} is lost`,
      step('Replace that member.', command, FIRST_HOST),
    ),
  )
}

async function readCandidates(
  setup: HostSetup,
  network: NetworkHandle,
  sponsor: Sponsor | null,
): Promise<PredecessorHost[]> {
  const own = describeThisHost(setup)
  const known = await readKnownHosts(network)
  const { subnets: named } = setup.request
  if (named !== undefined) {
    const config = parseNetworkConfig(
      await network.transport.withStore(network.options, (store) => store.readNetworkConfig()),
    )
    const predecessor = predecessorWith(named, own, known, config)
    return predecessor === null ? [] : [predecessor]
  }
  const invitee = sponsor?.invitee ?? parseInvitedUser(setup.options.run.etcd.username)
  // The subnet of a removed host may have gone to another.
  const isInvitee = ({ subnets, login }: KnownHost): boolean =>
    samePrefix(subnets[0], invitee!.subnet) && (Boolean(sponsor?.invitee) || login === invitee!.name)
  const invited = invitee === null ? undefined : known.find(isInvitee)
  if (invited === undefined) return findPredecessors(own, known)
  // A login names its host, whatever name and address that host has had.
  const hasAddress = invited.address !== null && own.addresses.includes(invited.address)
  const isHeld = hasAddress && own.subnets !== null
  if (isHeld || invited.address === null) {
    const others = known.filter((host) => host !== invited)
    return sponsor === null && setup.request.isSameHost && !isHeld ? [] : findPredecessors(own, others)
  }
  return [
    { ...invited, evidence: { hasState: true, hasAddress, holderMachine: invited.machine, ownMachine: own.machine } },
  ]
}

function describeThisHost({ options }: HostSetup): ThisHost {
  const { hostName, publicIp, stateDirectory } = options.run
  const addresses = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address))
  if (publicIp !== undefined) addresses.push(formatAddress(publicIp))
  const lease = readOwnLease(stateDirectory)
  return { name: hostName ?? hostname(), machine: readMachineId(), addresses, subnets: lease && leaseKey(lease) }
}

/** Resolves with the only candidate that does not run. @throws FlanneletteError `setup-failed` if `--same-host` needs one */
async function chooseStopped(
  candidates: readonly PredecessorHost[],
  setup: HostSetup,
  network: NetworkHandle,
): Promise<PredecessorHost | null> {
  const { isSameHost = false, isAfterRestore = false, subnets, report } = setup.request
  const [first] = candidates
  // This host has the address, so the holder is hardly running, and nothing is taken from it.
  if (!isSameHost && !isAfterRestore && first?.evidence.hasAddress) return first
  const isStopped = async (candidate: PredecessorHost): Promise<boolean> => {
    const isHolderRunning = candidates.length <= MAX_ASKED && (await isRunning(candidate, setup, network))
    const relation = identifyHost({ ...candidate.evidence, isHolderRunning, isConfirmed: isSameHost })
    return relation === 'same' || relation === 'replacement'
  }
  const results = await Promise.all(candidates.map(isStopped))
  const stopped = candidates.filter((_, index) => results[index])
  const hasSubnet = setup.isRepeated || parseInvitedUser(setup.options.run.etcd.username) !== null
  const plan = planSuccession(first, stopped, { isSameHost, hasSubnet, namesSubnets: subnets !== undefined })
  if (plan.note !== undefined) report.note(plan.note)
  if (plan.warning !== undefined) report.warn(plan.warning)
  return plan.predecessor ?? null
}

async function isRunning(candidate: PredecessorHost, setup: HostSetup, { options }: NetworkHandle): Promise<boolean> {
  const { lease, evidence } = candidate
  const { request } = setup
  if (lease === null) return false
  // A node that is cut off from the store still forwards. The holder of a login is known without this guess.
  const isInvitee = evidence.hasState && candidate.login !== null
  if (!evidence.hasAddress && !isInvitee && (await request.transport.answersPing(identityOf(lease.attributes))))
    return true
  if (!(request.isSameHost || request.isAfterRestore)) return false
  // The question is a write, which a host may make only to its own keys. For any other login the first host asks.
  const isOwnLogin = isInvitee && setup.isRepeated && setup.record.kind.role === 'joined'
  const etcd = isOwnLogin ? nodeEtcd(setup.options.run) : options.etcd
  const ask = async (store: LeaseStore) => store.askHolder?.(lease, request.signal)
  const state = await request.transport
    .withStore({ ...options, etcd }, ask, RESPONSE_TIMEOUT_MS + request.timeoutMs)
    .catch((error: unknown) => {
      if (!isRefusal(error)) throw error
    })
  return state === 'running'
}

/** The first host makes the login that it needs. */
function loginBlocker(predecessor: PredecessorHost, { record, options }: HostSetup): Remedy | null {
  return record.kind.role === 'first' ? null : otherLoginRemedy(predecessor, options.run.etcd.username)
}

async function readFurtherMembers(login: EtcdOptions, { withEtcd }: Transport): Promise<string[]> {
  // If the members cannot be read, only a hint is lost.
  const members = await withEtcd(login, readMembers).catch(() => [])
  return members.filter(({ isFirst }) => !isFirst).map(({ address }) => address)
}

/**
 * Returns the predecessor that `--subnet` names, of which a new store may know nothing; `null` if this host has the subnets.
 * @throws FlanneletteError `usage`, `setup-failed`
 */
function predecessorWith(
  subnets: LeaseKey,
  own: ThisHost,
  known: readonly KnownHost[],
  ranges: NetworkRanges,
): PredecessorHost | null {
  for (const subnet of subnets) {
    const range = ranges[familyOf(subnet.address)]
    if (range !== null && fitsRange(range, subnet)) continue
    throw usageError(`${formatPrefix(subnet)} is not a subnet of this network`, 'Check --subnet and --network.')
  }
  if (own.subnets !== null && samePrefix(own.subnets[0], subnets[0])) return null
  const holder = known.find((host) => (host.lease ?? host.login) !== null && samePrefix(host.subnets[0], subnets[0]))
  const host: KnownHost = holder ?? {
    subnets,
    name: null,
    address: null,
    machine: null,
    lease: null,
    login: null,
    invitation: null,
  }
  const evidence = compareHosts(own, host)
  if (host.name === null || host.isAwaited) return { ...host, evidence: { ...evidence, hasName: true } }
  if (evidence.hasName || evidence.hasAddress) return { ...host, evidence }
  const remove = step(
    'If that host is gone for good, remove it first.',
    sh`flannelette remove-node ${formatPrefix(subnets[0])}`,
  )
  throw setupError(`${knownHostInWords(host)} has that subnet`, remove)
}

/** The least of IPv6. The daemon writes the real MTU before it is ready. */
const PROVISIONAL_MTU_BYTES = 1280

/** @param options those of the node, with a login that may release the lease */
async function startWithSubnets(predecessor: PredecessorHost, setup: HostSetup, options: RunOptions): Promise<void> {
  const { subnets, lease, login, evidence } = predecessor
  // The daemon takes a reservation of its address as it is.
  const isReservedForAddress = lease?.expiresAtMs === null && login === null && evidence.hasAddress
  const rawConfig = await setup.request.transport.withStore(options, async (store) => {
    if (lease !== null && !isReservedForAddress) await store.release(lease)
    return store.readNetworkConfig()
  })
  if (new StateDirectory(options.stateDirectory, silentLog).readLease() !== null) return changeSubnets(subnets, setup)
  setup.putFile(options.subnetFile, subnetFileWith(subnets, rawConfig))
}

/** Makes a node that has other subnets give them up, and ask for these at its next start. */
export async function changeSubnets(subnets: LeaseKey, setup: HostSetup): Promise<void> {
  const state = new StateDirectory(setup.options.run.stateDirectory, silentLog)
  const persisted = state.readLease()
  if (persisted === null || samePrefix(persisted.lease.tunnels[0].subnet, subnets[0])) return
  await setup.stopNode()
  const { report } = setup.request
  // The node is stopped, so the command must go on to its start.
  await releaseLease(setup.options.run, setup.request).catch((error: Error) => {
    report.warn(`the current lease of this node stays: ${error.message}`)
  })
  state.writeLease(withSubnets(persisted, subnets))
}

/** A daemon without a state directory asks for the subnets in subnet.env, as flanneld does. */
function subnetFileWith(subnets: LeaseKey, rawConfig: string): string {
  return formatSubnetFile({
    ...podNetworks(parseNetworkConfig(rawConfig)),
    subnet: subnets.find((subnet): subnet is Ipv4Prefix => familyOf(subnet.address) === 'ipv4') ?? null,
    ipv6Subnet: subnets.find((subnet): subnet is Ipv6Prefix => familyOf(subnet.address) === 'ipv6') ?? null,
    mtuBytes: PROVISIONAL_MTU_BYTES,
    ipMasq: true,
  })
}

/** A daemon asks for the subnets of a lost lease, but does not forward by it. Its config and its underlay stay on record. */
function withSubnets(persisted: PersistedLease, [first, ipv6]: LeaseKey): PersistedLease {
  const { attributes, expiresAtMs, revision } = persisted.lease
  // The network may have gained or lost IPv6 since the predecessor ran.
  const [, ownIpv6] = leaseKey(persisted.lease)
  const subnets: LeaseKey = ownIpv6 === undefined ? [first] : [first, ipv6 ?? ownIpv6]
  return { ...persisted, lease: makeLease(subnets, attributes, expiresAtMs, revision), isLost: true }
}

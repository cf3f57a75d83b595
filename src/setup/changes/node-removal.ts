// Removes the node of this host: its lease from the store, then what `flannelette cleanup --state` removes.
import { formatAddress } from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { removeOwnFile } from '../../base/own-file.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import type { RunOptions } from '../../config/options.ts'
import { planCleanup, runCleanup } from '../../daemon/node/cleanup.ts'
import { continuesLease, whyNotOwn } from '../../daemon/node/lease-claim.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { endProcesses, identify, sharesNetwork } from '../../host/process.ts'
import { instanceOf } from '../../model/instances/registry.ts'
import { identifyHost } from '../../model/lease/host-identity.ts'
import { InvitationEndedError } from '../../model/lease/invitation-ended.ts'
import {
  holderOf,
  identityOf,
  type Lease,
  leaseKey,
  sameHolder,
  sameSubnet,
  subnetsInWords,
} from '../../model/lease/lease.ts'
import { type LeaseStore, RESPONSE_TIMEOUT_MS, STORE_DEADLINE_MS } from '../../model/lease/lease-store.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { takeFirewallRequest } from '../../model/state/firewall-request.ts'
import { type PersistedLease, StateDirectory } from '../../model/state/state-directory.ts'
import { knownMembers } from '../../model/state/store-members.ts'
import type { SetupTools, Transport } from '../setup-tools.ts'
import { giveUpLogin } from './login-removal.ts'
import { removeEmptyBuiltIns } from './netfilter.ts'
import type { Report } from './report.ts'
import { keyFileIn } from './wireguard-key.ts'

const STOP_LIMIT_MS = 10_000

type RemovalTools = SetupTools & { readonly report: Report }

/** Resolves with the other nodes that have a lease; while the store is away, as the daemon last knew them. */
export async function otherNodes(options: RunOptions, { withStore }: Transport): Promise<string[]> {
  const state = new StateDirectory(options.stateDirectory, silentLog)
  const own = state.readLease()?.lease
  const done = new AbortController()
  const firstSnapshot = async (store: LeaseStore): Promise<readonly Lease[]> => {
    for await (const news of store.watch(done.signal)) {
      done.abort()
      return news.type === 'snapshot' ? news.leases : state.readLeases()
    }
    return []
  }
  const leases = await withStore(options, firstSnapshot).catch(() => state.readLeases())
  done.abort()
  return leases.filter((lease) => !isVacant(lease) && (own === undefined || !sameSubnet(lease, own))).map(holderOf)
}

interface NodeRemoval {
  /** The result of `readBuiltIns` before the first start. */
  readonly netfilter: readonly string[] | null
  readonly deletesStore: boolean
  /** False if a failed command is undone. */
  readonly isLeaving: boolean
}

export async function removeNode(options: RunOptions, removal: NodeRemoval, tools: RemovalTools) {
  const { report } = tools
  const { netfilter, deletesStore, isLeaving } = removal
  const { stateDirectory, subnetFile, dockerOptsFile, apiSocket } = options
  await endSuccessor(stateDirectory)
  takeFirewallRequest()
  // A host must be able to leave a network whose store is gone for ever.
  const release = releaseLease(options, tools).then(() =>
    deletesStore ? null : giveUpLogin(options, isLeaving, tools),
  )
  await release.catch((error: Error) => {
    if (deletesStore || error instanceof InvitationEndedError) return
    const end =
      parseInvitedUser(options.etcd.username) === null ? 'it expires, within 24 hours' : 'remove-node frees it'
    report.warn(`the lease stays until ${end}: ${error.message}`)
  })
  // `cleanup` takes a key for ours only if the lease announces it, which it does not after a change of the backend.
  if (options.wireguard.keyFile === keyFileIn(stateDirectory)) removeOwnFile(options.wireguard.keyFile)
  const cleanup = {
    stateDirectory,
    subnetFile,
    state: true,
    dockerOptsFile,
    apiSocket,
    wireguardSocketDirectory: options.wireguard.socketDirectory,
  }
  const plan = await planCleanup(cleanup)
  if (plan.steps.length > 0) await runCleanup(cleanup, plan)
  if (plan.steps.some(({ kind }) => kind !== 'directory')) report.changed('removed devices, routes, rules and state')
  for (const sentence of plan.kept) report.warn(sentence)
  if (plan.failure !== undefined) report.warn(inOneLine(plan.failure))
  if (netfilter !== null) await removeEmptyBuiltIns(netfilter)
}

/** In the foreground a takeover leaves a daemon that is no child of `init` or `join`. */
export async function endSuccessor(stateDirectory: string): Promise<void> {
  const successor = identify((await instanceOf(stateDirectory))?.pid ?? 0)
  if (successor !== null && sharesNetwork(successor.pid)) await endProcesses([successor], STOP_LIMIT_MS)
}

/** Releases the lease in the state directory, unless it is that of another host. */
export async function releaseLease(options: RunOptions, { clock, transport, report }: RemovalTools): Promise<void> {
  const { changed, warn } = report
  const { answersPing } = transport
  const state = new StateDirectory(options.stateDirectory, silentLog)
  const persisted = state.readLease()
  if (persisted === null || persisted.isLost) return
  const own = persisted.lease
  const isAtAddress = await hasAddressOfLease(persisted)
  const release = async (store: LeaseStore): Promise<void> => {
    const stored = await store.read(own)
    if (stored === null || !(sameHolder(stored, own) || continuesLease(stored, persisted))) return
    // The copy of a disk has the lease of the original until its own daemon has started.
    const hasAddress = isAtAddress && sameHolder(stored, own)
    const evidence = { hasState: true, hasAddress, holderMachine: persisted.machine, ownMachine: store.host?.machine }
    const isCertain = hasAddress && identifyHost(evidence) === 'same'
    const inquiry = { store, state, clock, log: silentLog, answersPing, signal: new AbortController().signal }
    const why = isCertain ? null : await whyNotOwn(stored, persisted, inquiry)
    if (why !== null)
      return warn(`the lease of ${subnetsInWords(own)} stays, because it belongs to another host: ${why}`)
    await store.release(stored)
    changed(`released the lease of ${subnetsInWords(own)}`)
    if (knownMembers(options.stateDirectory) === undefined || parseInvitedUser(options.etcd.username) !== null) return
    // Without this record, doctor may ask this host for a second store, as it asks one whose lease has expired.
    await store.recordDeparture?.(leaseKey(stored)).catch(() => {})
  }
  await transport.withStore(options, release, STORE_DEADLINE_MS + RESPONSE_TIMEOUT_MS)
}

export async function hasAddressOfLease({ lease, underlayAddress }: PersistedLease): Promise<boolean> {
  const address = formatAddress(underlayAddress ?? identityOf(lease.attributes))
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  return links.some(({ addr_info = [] }) => addr_info.some(({ local }) => local === address))
}

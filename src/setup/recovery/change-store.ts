// `flannelette join --same-host` with the token of another store: takes a node there with its subnet and its containers.

import { existsSync, mkdtempSync, renameSync } from 'node:fs'
import { silentLog } from '../../base/log.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { namedFew, sanitize } from '../../base/text.ts'
import { answersPing } from '../../host/address-in-use.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import { interfaceWith } from '../../host/underlay/own-address.ts'
import { identityInWords, identityOf, type Lease, nameOf, sameHolder, sameSubnet } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { LEAVE_FIRST } from '../changes/common-steps.ts'
import { setupError } from '../changes/record.ts'
import { undoChange } from '../changes/undo.ts'
import { clientOptions, type NodeAccess } from '../etcd/client.ts'
import { hasStore, STORE_DIRECTORY, storePaths } from '../etcd/layout.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { admitterOfToken } from '../hosts/own-login.ts'
import { newKey } from '../logins/certificates.ts'
import type { TokenAccess } from '../logins/redeem-token.ts'
import { pinOf } from '../logins/token.ts'
import { isFurtherMember } from '../members/further-member.ts'
import { recordMember } from '../members/store-services.ts'
import type { HostSetup, ReadyNode } from '../node/host-setup.ts'
import { CA_FILE } from '../node/host-setup.ts'
import { followStoreAddress } from '../node/new-address.ts'
import { listAdmittedNodes, nodeAddress } from '../node-list.ts'
import { KEEPER_SERVICE, STORE_SERVICE } from '../services/service.ts'
import { unitPath } from '../services/units.ts'
import type { SetupTools } from '../setup-tools.ts'
import { acceptConfig, applicationWith, type ConfigWrite, readConfigWrite } from './carry-over.ts'
import { type NewStore, planStoreChange, type RememberedNetwork, refuseUnfitStore } from './change-plan.ts'

/** @throws FlanneletteError `setup-failed`, and those of the store; the node then keeps its previous store */
export async function changeStore(setup: HostSetup, token: TokenAccess): Promise<ReadyNode> {
  const { report, flags } = setup.request
  const { stateDirectory } = setup.options.run
  const login = clientOptions(token)
  const config = await readConfigWrite(login)
  const store = await readNewStore(token, config.text, setup.request)
  const remembered = await readRememberedNetwork(stateDirectory, store.first?.lease ?? null)
  // A store that must be created again would lose the other corrections, so that advice comes first.
  refuseUnfitStore(remembered, store)
  // The underlay is next: at its earlier address the plan recognises the first host, and can name its subnet.
  if (flags.iface === undefined) await refuseOtherUnderlay(remembered, store)
  const { peers, warnings } = planStoreChange(remembered, store)
  await setup.check(config.text)

  // Once the store has these leases, a repetition of the command gives no advice.
  for (const warning of warnings) report.warn(warning)
  const application = await applicationWith(remembered, peers, setup.options.run)
  const access = await admitterOfToken(token, setup).admit(application, newKey())
  const addresses = peers.map(({ attributes }) => identityInWords(attributes))
  if (peers.length > 0) report.changed(`gave the new store the leases of ${namedFew(addresses)}`)
  followStoreAddress(setup.options, access.endpoints[0]!)
  const node = await restartWithStore(setup, access, config, 'joined')
  report.changed(`changed to the new store with the subnet ${nameOf(remembered.own)}`)
  return node
}

/** A first host that was set up again without its `--iface` would draw the traffic of pods out of a VPN. */
async function refuseOtherUnderlay({ own, first, peers }: RememberedNetwork, store: NewStore): Promise<void> {
  const peer = first ?? peers[0]
  if (store.first === null) return
  const before = peer === undefined ? interfaceWith(identityInWords(own.attributes)) : await interfaceTo(peer)
  const now = await interfaceTo(store.first.lease)
  if (before === undefined || now === undefined || before === now) return
  const address = identityInWords(store.first.lease.attributes)
  throw setupError(
    `the network runs over ${sanitize(before)}, and the first host now has ${address}, which is behind ${sanitize(now)}`,
    steps(
      `If that is intended, add --iface ${sanitize(now)}.`,
      step(
        'Otherwise move the first host to the interface of the network.',
        sh`flannelette init --iface ${placeholder('NAME')}`,
        FIRST_HOST,
      ),
    ),
  )
}

async function interfaceTo({ attributes }: Lease): Promise<string | undefined> {
  // `ip` fails where there is no route.
  const [route] = await showJson<RouteInfo>('ip', ['route', 'get', identityInWords(attributes)]).catch(() => [])
  return route?.dev
}

/** Restarts the node with another store, and in the role that it has there. */
export async function restartWithStore(
  setup: HostSetup,
  access: NodeAccess,
  config: ConfigWrite,
  role: SetupRole,
): Promise<ReadyNode> {
  const { stateDirectory } = setup.options.run
  const members = new KnownMembers(stateDirectory)
  const previous = members.read().members
  const previousRole = setup.record.kind.role
  try {
    setup.record.changeRole(role)
    setup.useStore(access)
    // Surviving members of the old store would make the running daemon write both files again.
    await setup.stopNode()
    members.write({ members: [] })
    acceptConfig(config, stateDirectory)
    return await setup.startNode()
  } catch (error) {
    setup.record.changeRole(previousRole)
    members.write({ members: previous })
    throw error
  }
}

export async function hasMemberOfOtherStore({ record, services }: HostSetup): Promise<boolean> {
  // A store that `leave` has kept for a later `init` is not in service.
  const wasFirst = hasStore(STORE_DIRECTORY) && (record.has('store') || (await services.isRunning(STORE_SERVICE)))
  if (!wasFirst && !isFurtherMember(STORE_DIRECTORY)) return false
  // A damaged file proves nothing.
  return orNull(() => pinOf(readOwnFile(storePaths(STORE_DIRECTORY).memberCa)) !== pinOf(readOwnFile(CA_FILE))) === true
}

/** Nothing undoes this. The data are kept, because they may be the last copy. */
export async function retireMember(setup: HostSetup): Promise<void> {
  const { record, services, request } = setup
  const undo = (targets: readonly string[]): Promise<void> =>
    record.undoTargets(targets, (change) => undoChange(change, { ...request, services }))
  setup.commit('the removal of the old member')
  recordMember(record)
  await undo([KEEPER_SERVICE, STORE_SERVICE].flatMap((name) => [name, unitPath(name)]))
  if (existsSync(STORE_DIRECTORY)) {
    const aside = mkdtempSync(`${STORE_DIRECTORY}.old-`)
    renameSync(STORE_DIRECTORY, aside)
    request.report.changed('stopped the member of the old store')
    request.report.note(
      step('When you no longer need the data and keys of the old member, delete them.', sh`rm -r ${aside}`),
    )
  }
  await undo([STORE_DIRECTORY])
}

async function readNewStore(access: TokenAccess, config: string, tools: SetupTools): Promise<NewStore> {
  const login = clientOptions(access)
  const nodes = await listAdmittedNodes(login, tools)
  const firstMember = (await tools.transport.withEtcd(login, readMembers)).find(({ isFirst }) => isFirst)
  const atFirst = nodes.filter((node) => nodeAddress(node) === firstMember?.address)
  // The lease of the lost first host, which a node has brought along, has no name.
  const first = atFirst.find(({ name }) => name !== null) ?? atFirst[0] ?? null
  return { config, nodes, first, invitee: access.invitee }
}

/**
 * @param newFirst the lease of the first host in the new store, if there is one
 * @throws FlanneletteError `setup-failed` for a node without a lease
 */
export async function readRememberedNetwork(
  stateDirectory: string,
  newFirst: Lease | null,
): Promise<RememberedNetwork> {
  const state = new StateDirectory(stateDirectory, silentLog)
  const persisted = state.readLease()
  if (persisted === null || persisted.isLost) {
    throw setupError('this node has no subnet that it could keep', steps(LEAVE_FIRST, 'Then join again.'))
  }
  const { lease: own, config } = persisted
  const peers = state
    .readLeases()
    .filter((lease) => !isVacant(lease) && !sameSubnet(lease, own))
    .sort((a, b) => b.revision - a.revision)
  const atNewAddress = peers.find((peer) => newFirst !== null && sameHolder(peer, newFirst))
  return {
    config,
    own,
    ownAddresses: [identityOf(own.attributes), ...state.readFormerAddresses(own)],
    peers,
    wasFirst: readSetupRole(stateDirectory) === 'first',
    first: atNewAddress ?? (await findLostMember(stateDirectory, peers)),
  }
}

/** Resolves with the lease of the only host of the lost store that is gone. */
async function findLostMember(stateDirectory: string, peers: readonly Lease[]): Promise<Lease | null> {
  const addresses = new KnownMembers(stateDirectory).read().members.map(hostIn)
  const members = peers.filter(({ attributes }) => addresses.includes(identityInWords(attributes)))
  const responses = await Promise.all(members.map(({ attributes }) => answersPing(identityOf(attributes))))
  const silent = members.filter((_, index) => !responses[index])
  return silent.length === 1 ? silent[0]! : null
}

// `flannelette join`: makes this host a node of the network that `init` has started on another host.

import { existsSync } from 'node:fs'
import { usageError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { readOwnFile } from '../base/own-file.ts'
import { FIRST_HOST, placeholder, prefixed, sh, step, steps } from '../base/remedy.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { isForwarding } from '../model/status/status-line.ts'
import { GIVE_TOKEN, LEAVE_FIRST, PRINT_JOIN_COMMAND } from './changes/common-steps.ts'
import { giveUpLogin } from './changes/login-removal.ts'
import { exclusively, SetupRecord, setupError } from './changes/record.ts'
import { STORE_DIRECTORY } from './etcd/layout.ts'
import { admitterOfToken, obtainLogin } from './hosts/own-login.ts'
import { type HostSuccession, reportSuccession, succeedPredecessor } from './hosts/same-host.ts'
import { TokenEndedError, UnknownTokenError } from './logins/pinned-server.ts'
import { blameEndedToken, type TokenAccess, verifyJoin } from './logins/redeem-token.ts'
import { readCa } from './logins/root-login.ts'
import { parseToken, pinOf } from './logins/token.ts'
import { becomeMember, resumeMember } from './members/member.ts'
import { nodeEtcd } from './members/store-services.ts'
import { CA_FILE, HostSetup, type ReadyNode, type SetupRequest } from './node/host-setup.ts'
import { useStoreAt } from './node/new-address.ts'
import { preferInterfaceTo } from './node/underlay.ts'
import { changeStore, hasMemberOfOtherStore, retireMember } from './recovery/change-store.ts'
import { Foreground } from './services/foreground.ts'

interface JoinLine {
  readonly address: string
  readonly token: string
}

/**
 * @param server `null` starts the node of a host that has joined, for which the store need not answer. Without a token it
 * gives such a host the new address of its store.
 * @param memberFolder makes the host a member of the store too
 */
export function joinNetwork(
  request: SetupRequest,
  server: { address: string; token: string | null } | null,
  memberFolder?: string,
): Promise<ReadyNode> {
  return exclusively(async () => {
    const setup = new HostSetup(isDemotion(request, server?.token ?? null) ? 'first' : 'joined', request)
    if (server?.token === null && !setup.isRepeated) {
      throw usageError('no token is given', GIVE_TOKEN)
    }
    if (server === null && !setup.isRepeated) {
      throw usageError('join needs the address of the first host', PRINT_JOIN_COMMAND)
    }
    return setup.run(async () => {
      if (setup.isRepeated && server?.token && isOfOtherStore(server.token)) {
        return joinOtherStore(setup, { ...server, token: server.token }, memberFolder)
      }
      // A change of the store may have been killed before its last step.
      if (setup.isRepeated && request.isSameHost && (await hasMemberOfOtherStore(setup))) await retireMember(setup)
      if (setup.isRepeated) await resumeMember(setup)
      try {
        const succession = await (server?.token
          ? useToken(setup, { ...server, token: server.token })
          : keepLogin(setup, server?.address))
        const isBoot = server === null && memberFolder === undefined && setup.services instanceof Foreground
        const node = isBoot ? await setup.startNode(hasBooted) : await startNodeAndMember(setup, memberFolder)
        reportSuccession(succession, node, setup)
        return node
      } catch (error) {
        // The undoing of a node does this too. A login that stays is freed with the end of its token.
        if (!setup.record.has('node')) await giveUpLogin(setup.options.run, false, request).catch(() => {})
        throw error
      }
    })
  })
}

/**
 * A lease that has expired while the host was off keeps the node from being ready until the store responds. A timeout would
 * stop a daemon that forwards, and a member that the store may need for its quorum. systemd keeps both running too.
 */
function hasBooted(status: DaemonStatus): boolean {
  if (isForwarding(status)) return true
  const blockers = status.conditions.filter(({ severity }) => severity === 'not-ready')
  return !status.store.reachable && blockers.length === 1 && blockers[0]!.code === 'lease-expired'
}

async function startNodeAndMember(setup: HostSetup, memberFolder: string | undefined): Promise<ReadyNode> {
  if (memberFolder === undefined) return setup.startNode()
  // A member is never undone, and only a node can take it out again. A node that runs is not touched before a refusal.
  const newNode = setup.isRepeated ? null : await setup.startNode()
  await becomeMember(setup, memberFolder)
  return newNode ?? setup.startNode()
}

/** A file of the CA that is damaged counts as that of another store. */
function isOfOtherStore(token: string): boolean {
  return existsSync(CA_FILE) && orNull(() => pinOf(readOwnFile(CA_FILE))) !== parseToken(token).pin
}

/** Returns whether a first host is to become a node of the store that has replaced its own. */
function isDemotion({ isSameHost }: SetupRequest, token: string | null): boolean {
  if (!isSameHost || !token) return false
  const record = SetupRecord.read()
  if (record?.kind.role !== 'first' || !record.has('node')) return false
  const ownPin = orNull(() => pinOf(readCa(STORE_DIRECTORY)))
  return isOfOtherStore(token) && parseToken(token).pin !== ownPin
}

async function joinOtherStore(setup: HostSetup, server: JoinLine, memberFolder?: string): Promise<ReadyNode> {
  const access = await verifyToken(setup, server)
  if (!setup.request.isSameHost) {
    const join = sh`flannelette join ${server.address} --token ${placeholder('TOKEN')} --same-host`
    const remedy = steps(
      step('If the first host was replaced, join with --same-host to keep the subnet and the containers.', join),
      prefixed('Otherwise, ', LEAVE_FIRST),
    )
    throw setupError('this host has joined another network', remedy)
  }
  const wasFirst = setup.record.kind.role === 'first'
  const node = await changeStore(setup, access)
  if (wasFirst || (await hasMemberOfOtherStore(setup))) {
    await retireMember(setup)
    const add = sh`flannelette add-member ${placeholder('ADDRESS')} ${placeholder('FOLDER')}`
    setup.request.report.note(step('To make this host a member of the new store, add it again.', add, FIRST_HOST))
  }
  if (memberFolder !== undefined) await becomeMember(setup, memberFolder)
  return node
}

async function verifyToken({ request }: HostSetup, server: JoinLine): Promise<TokenAccess> {
  const access = await verifyJoin({ ...server, signal: request.signal })
  if (access.clockWarning !== null)
    request.report.warn(steps(access.clockWarning, 'Correct the clock that is wrong, for example by turning on NTP.'))
  return access
}

async function keepLogin(setup: HostSetup, address: string | undefined): Promise<HostSuccession | null> {
  if (address !== undefined) await useStoreAt(setup, address)
  return succeedPredecessor(setup, nodeEtcd(setup.options.run))
}

async function useToken(setup: HostSetup, server: JoinLine): Promise<HostSuccession | null> {
  let access: TokenAccess
  try {
    access = await verifyToken(setup, server)
  } catch (error) {
    // A script may repeat its command for years.
    if (!setup.isRepeated || !(error instanceof TokenEndedError || error instanceof UnknownTokenError)) throw error
    await useStoreAt(setup, server.address).catch(() => Promise.reject(error))
    setup.request.report.note('the token has ended, but this host needs none, because it has a login')
    return keepLogin(setup, undefined)
  }
  if (!setup.isRepeated) await preferInterfaceTo(access.endpoints[0]!, setup.options)
  await setup.check(access.networkConfig)
  const verify = () => verifyJoin({ ...server, signal: setup.request.signal })
  return obtainLogin(setup, admitterOfToken(access, setup)).catch((error: unknown) => blameEndedToken(error, verify))
}

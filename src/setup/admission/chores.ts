// What the keeper of the first host does for the logins. Each chore compares what is with what should be, so the keeper may be
// killed anywhere.
import { formatPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { invitedUser } from '../../config/invited-user.ts'
import type { KeyValue } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { fitsRange } from '../../model/lease/allocate.ts'
import { formatLeaseValue } from '../../model/lease/flannel-json.ts'
import { leaseKey } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { storePaths } from '../etcd/layout.ts'
import { setRights } from '../logins/accounts.ts'
import { hostGrants, type Invitation, leaseKeyOf, recordPut, serialOf } from '../logins/invitations.ts'
import {
  type Applicant,
  formatAnswer,
  type GrantedLogin,
  LoginRefusedError,
  parseRequest,
} from '../logins/login-request.ts'
import { SHARED_USERS } from '../logins/shared-accounts.ts'
import { tokenUser } from '../logins/token.ts'
import { type ListedNode, nodeInWords } from '../node-list.ts'
import { admitHost, loginOf } from './admit.ts'
import { hasLeft, reservation, withdraw } from './records.ts'
import { commit, type Desk, type Register, readRegister, withAccounts, withRegister } from './register.ts'
import { mayRetireSharedLogin, retireSharedLogin } from './shared-login.ts'
import { chooseHostSubnets, subnetsOf } from './subnets.ts'
import { endToken, hasEnded } from './tokens.ts'

interface Chore {
  /** The same for the same work in a later register. */
  readonly id: string
  /** Resolves with a sentence for the log; with `null` if nothing has changed. */
  readonly run: () => Promise<string | null>
}

/** Does each chore that is due once. @throws the first error, after the other chores are done */
export async function doChores(desk: Desk, log: (sentence: string) => void): Promise<void> {
  const tried = new Set<string>()
  const errors: unknown[] = []
  const nextIn = (register: Register) => dueChores(desk, register).find(({ id }) => !tried.has(id))
  const doNext = async (register: Register): Promise<boolean> => {
    const chore = nextIn(register)
    if (chore === undefined) return false
    tried.add(chore.id)
    const sentence = await chore.run().catch((error: unknown) => void errors.push(error))
    if (sentence) log(sentence)
    return true
  }
  let isDue = nextIn(await readRegister(desk)) !== undefined
  while (isDue) isDue = await withRegister(desk, doNext)
  if (errors.length > 0) throw errors[0]
}

function dueChores(desk: Desk, register: Register): Chore[] {
  const chore = (id: string, run: Chore['run']): Chore[] => [{ id, run }]
  const ofTokens = register.tokens.flatMap((token) =>
    hasEnded(desk, token, register)
      ? chore(`end ${token.id}`, () =>
          endToken(desk, token).then(() => `revoked the token ${token.id}, which has ended`),
        )
      : [],
  )
  const ofHosts = register.nodes.flatMap((node) => {
    const { invitation, lease } = node
    if (invitation === null) return []
    const user = invitedUser(invitation)
    const why = whyWithdrawn(node, invitation, register)
    if (why !== null) {
      return chore(`free ${user}`, () =>
        withdraw(desk, register, node).then(() => `freed ${nodeInWords(node)}: ${why}`),
      )
    }
    if (lease.revision === 0) {
      const reserve = async () =>
        (await commit(desk, reservation(invitation, register)))
          ? `reserved the subnet of ${invitation.name} again`
          : null
      return chore(`reserve ${user}`, reserve)
    }
    return lacksIpv6(node, invitation, register)
      ? chore(`IPv6 ${user}`, () => assignIpv6(desk, register, node, invitation))
      : []
  })
  const ofRequests = register.requests.flatMap((pair) => {
    // An answer has no signature, which spares the check.
    if (!pair.value.includes('"signature"')) return []
    return chore(`answer ${pair.key} ${pair.modRevision}`, () => answer(desk, register, pair))
  })
  const retire = () =>
    retireSharedLogin(desk, register).then(() => 'retired the shared login, because all hosts have their own')
  return [...ofTokens, ...ofHosts, ...ofRequests, ...(mayRetireSharedLogin(register) ? chore('retire', retire) : [])]
}

function whyWithdrawn(node: ListedNode, invitation: Invitation, { trust, tokens }: Register): string | null {
  if (hasLeft(node)) return 'the host has left'
  if (trust.revoked.includes(serialOf(invitation))) return 'its certificate is revoked'
  const isUnused = isVacant(node.lease) && node.lease.revision !== 0 && node.published === undefined
  if (!isUnused || invitation.token === undefined) return null
  const hasToken = tokens.some(({ id, invitee }) => id === invitation.token || invitee?.name === invitation.name)
  return hasToken ? null : 'no daemon has used it before its token ended'
}

/** A host keeps its IPv6 subnet while IPv6 is off, so that it can go back to the previous config by itself. */
function lacksIpv6({ lease }: ListedNode, { subnet, subnets }: Invitation, { config }: Register): boolean {
  if (!config?.ipv6 || !config.ipv4 || !fitsRange(config.ipv4, subnet)) return false
  const range = config.ipv6
  return subnets[1] === undefined || [subnets[1], leaseKey(lease)[1]].some((held) => held && !fitsRange(range, held))
}

/** The daemon moves its lease to the new key when it applies the config. */
async function assignIpv6(desk: Desk, register: Register, node: ListedNode, earlier: Invitation): Promise<string> {
  const subnets = await chooseHostSubnets(desk, register, subnetsOf(node), [node])
  const invitation = { ...earlier, subnets }
  if (invitation.key !== null) {
    await withAccounts(desk, (etcd) => setRights(etcd, invitedUser(invitation), hostGrants(invitation)))
  }
  const stored = leaseKey(node.lease)
  // A host that has been off may have a lease in an earlier IPv6 network, whose key it may no longer write.
  const isStale = stored.length > 1 && leaseKeyOf(stored) !== leaseKeyOf(subnets)
  const moved = { key: leaseKeyOf([invitation.subnet]), value: formatLeaseValue(node.lease.attributes), leaseId: null }
  const deletes = isStale ? [leaseKeyOf(stored), holderKey(NETWORK_PREFIX, stored)] : []
  await commit(desk, { puts: [recordPut(invitation), ...(isStale ? [moved] : [])], deletes })
  return `assigned ${formatPrefix(subnets[1]!)} to ${invitation.name}`
}

async function answer(desk: Desk, register: Register, pair: KeyValue): Promise<string | null> {
  const when = [{ from: pair.key, to: null, modRevision: pair.modRevision }]
  const request = parseRequest(pair)
  if (request === null) return commit(desk, { when, deletes: [pair.key] }).then(() => null)
  const { user, applicant } = request
  const outcome = await decide(desk, register, user, applicant).catch((error: unknown) => {
    if (error instanceof LoginRefusedError) return error
    if (!(error instanceof FlanneletteError) || error.retryable) throw error
    return new LoginRefusedError('other', `the first host cannot admit this host: ${error.message}`)
  })
  const value = formatAnswer(outcome, readOwnFile(storePaths(desk.directory).caKey, 'certificate'))
  await commit(desk, { when, puts: [{ key: pair.key, value, leaseId: null }] })
  if (outcome instanceof LoginRefusedError) return `refused ${applicant.name}: ${outcome.message}`
  return `gave ${applicant.name} the login ${outcome.username}`
}

async function decide(desk: Desk, register: Register, user: string, applicant: Applicant): Promise<GrantedLogin> {
  const token = register.tokens.find(({ id }) => tokenUser(id) === user)
  if (token !== undefined && !hasEnded(desk, token, register)) {
    return admitHost(desk, applicant, { kind: 'token', id: token.id, invitee: token.invitee })
  }
  if (register.trust.sharedCertificate !== null) {
    if (user === SHARED_USERS.join) return admitHost(desk, applicant, { kind: 'token', invitee: null })
    if (user === SHARED_USERS.node) return admitHost(desk, { ...applicant, peers: [] }, { kind: 'shared' })
    // An invited host of 0.11.0 lacks only the certificate.
    const own = register.nodes.find(({ invitation }) => invitation && invitedUser(invitation) === user)?.invitation
    if (own) {
      await commit(desk, { puts: [recordPut({ ...own, key: applicant.key })] })
      return loginOf(desk, own, applicant.key)
    }
  }
  throw new LoginRefusedError('other', 'the token has ended')
}

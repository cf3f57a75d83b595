// Gives a host its subnet, its certificate and its user.
import { samePrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { createAccount, hasAccount } from '../logins/accounts.ts'
import { hostCertificate } from '../logins/authorities.ts'
import { hostGrants, type Invitation, invitationPassword, newInvitation, serialOf } from '../logins/invitations.ts'
import { type Applicant, type GrantedLogin, LoginRefusedError, publicKeyIn } from '../logins/login-request.ts'
import { atOldestMember } from '../logins/passwords.ts'
import { asRoot, rootOptions } from '../logins/root-login.ts'
import { newPassword } from '../logins/token.ts'
import { type ListedNode, nodeInWords, withLeaseStore } from '../node-list.ts'
import { copyLeases } from './awaited-leases.ts'
import { type Credential, type Placement, planPlacement } from './placement.ts'
import { endLogin, hasLeft, withdraw, writeRecord } from './records.ts'
import { type Desk, type Register, readRegister, withAccounts } from './register.ts'
import { chooseHostSubnets, subnetsOf } from './subnets.ts'
import { writeToken } from './tokens.ts'

/** Attempts after which other nodes have changed the chosen lease too often. */
const MAX_ATTEMPTS = 5

/**
 * Call it with the lock of the register. A repetition with the same key changes nothing.
 * @throws LoginRefusedError; FlanneletteError `lease-conflict`, and those of the store
 */
export async function admitHost(desk: Desk, applicant: Applicant, credential: Credential): Promise<GrantedLogin> {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const invitation = await tryToAdmit(desk, await withoutLeftHosts(desk), applicant, credential)
    if (invitation !== null) return loginOf(desk, invitation, applicant.key)
  }
  const message = `other nodes changed the chosen lease ${MAX_ATTEMPTS} times in a row`
  throw new FlanneletteError('lease-conflict', message, { remedy: 'Repeat the command.' })
}

export function loginOf({ secrets }: Desk, invitation: Invitation, key: string): GrantedLogin {
  return {
    username: invitedUser(invitation),
    password: invitationPassword(invitation, secrets.rootPassword),
    certPem: hostCertificate(secrets, publicKeyIn(key), serialOf(invitation)),
  }
}

/** A host that leaves and joins at once may come before the keeper's round. */
async function withoutLeftHosts(desk: Desk): Promise<Register> {
  const register = await readRegister(desk)
  const left = register.nodes.filter(hasLeft)
  for (const node of left) await withdraw(desk, register, node)
  return left.length === 0 ? register : readRegister(desk)
}

/** Resolves with `null` if the lease has changed meanwhile. */
async function tryToAdmit(desk: Desk, register: Register, applicant: Applicant, credential: Credential) {
  const placement = planPlacement(applicant, credential, register)
  const { place, abandoned, name, isUnnamed } = placement
  const earlier = place?.invitation ?? null
  const isRevoked = earlier !== null && register.trust.revoked.includes(serialOf(earlier))
  const isSame = earlier?.key === applicant.key && earlier.name === name && !isRevoked
  if (placement.displaces && credential.kind === 'token') await refuseRunningHolder(desk, place!)

  const wanted = [...(place === null ? [] : subnetsOf(place)), ...applicant.subnets]
  const subnets = isSame ? earlier.subnets : await chooseHostSubnets(desk, register, wanted, ownNodes(placement))
  const invitation = newInvitation({
    ...{ name, subnets, isUnnamed, key: applicant.key, nonce: isSame ? earlier.nonce : newPassword() },
    token: credential.kind === 'token' ? credential.id : undefined,
    flanneld: credential.kind === 'root' ? credential.flanneld : undefined,
  })
  const isInPlace = place !== null && samePrefix(place.lease.tunnels[0].subnet, invitation.subnet)
  // A subnet that no longer fits the network config is given up.
  const ended = place === null || isInPlace ? abandoned : [...abandoned, place]
  const token = credential.kind === 'token' ? register.tokens.find(({ id }) => id === credential.id) : undefined
  if (token?.invitee && ended.length > 0) await writeToken(desk, { ...token, invitee: invitation })
  for (const node of ended) await withdraw(desk, { tokens: register.tokens.filter((other) => other !== token) }, node)

  if (!isSame && earlier !== null && isInPlace) await endLogin(desk, earlier)
  const isRecorded = isSame && earlier.isUnnamed === isUnnamed
  if (!isRecorded && !(await writeRecord(desk, register, invitation, isInPlace ? place : null))) return null
  await provideAccount(desk, invitation, isSame)
  // Only the first node that changes to a new store brings its peers along.
  const others = register.nodes.filter((node) => !ownNodes(placement).includes(node) && node.invitation?.key !== null)
  if (others.length <= 1) await copyLeases(desk, applicant.peers ?? [])
  return invitation
}

function ownNodes({ place, abandoned }: Placement): ListedNode[] {
  return place === null ? [...abandoned] : [place, ...abandoned]
}

async function provideAccount(desk: Desk, invitation: Invitation, mayExist: boolean): Promise<void> {
  const user = invitedUser(invitation)
  if (mayExist && (await withAccounts(desk, (etcd) => hasAccount(etcd, user)))) return
  const password = invitationPassword(invitation, desk.secrets.rootPassword)
  const root = await atOldestMember(rootOptions(desk.directory))
  await asRoot(root, (etcd) => createAccount(etcd, user, password, hostGrants(invitation)))
}

/** Takes ten seconds for a holder that is off. */
async function refuseRunningHolder({ directory }: Desk, node: ListedNode): Promise<void> {
  const { signal } = new AbortController()
  const state = await withLeaseStore(rootOptions(directory), async (store) => store.askHolder?.(node.lease, signal))
  if (state === 'running') throw new LoginRefusedError('running', `${nodeInWords(node)} still runs`)
}

// Chooses, among the hosts that a store knows, the one whose place this host may be taking.

import { formatPrefix, samePrefix } from '../../../dataplane/index.ts'
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { namedFew, sanitize } from '../../base/text.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import { type IdentityEvidence, identifyHost } from '../../model/lease/host-identity.ts'
import type { Lease, LeaseKey } from '../../model/lease/lease.ts'
import { setupError } from '../changes/record.ts'

export interface KnownHost {
  readonly subnets: LeaseKey
  readonly name: string | null
  /** `null` until its daemon has started. */
  readonly address: string | null
  readonly machine: string | null
  /** `null` if the lease has ended, or is vacant. */
  readonly lease: Lease | null
  /** The name of the login that reserves the subnets. */
  readonly login: string | null
  /** The name that `invite` has given the host. */
  readonly invitation: string | null
  /** Present if it has yet to join this store. */
  readonly isAwaited?: true
}

export interface ThisHost {
  readonly name: string | null
  readonly machine: string | null
  readonly addresses: readonly string[]
  /** Those of the lease in its state directory. */
  readonly subnets: LeaseKey | null
}

export interface PredecessorHost extends KnownHost {
  readonly evidence: IdentityEvidence
}

/**
 * Returns the hosts that fit best. There are several only if they share nothing but the name with this one.
 * @param known of hosts that fit equally by their address, the first counts
 */
export function findPredecessors(own: ThisHost, known: readonly KnownHost[]): PredecessorHost[] {
  const hosts = known.map((host) => ({ ...host, evidence: compareHosts(own, host) }))
  const original = hosts.find(({ evidence }) => identifyHost(evidence) === 'clone' && evidence.hasName)
  if (original !== undefined) return [original]
  const fitting = hosts.filter(({ evidence, isAwaited }) => {
    if (evidence.hasState) return false
    const relation = identifyHost(evidence)
    // A node does not go back to a subnet that it has given up. It has never held an awaited one in this store.
    return relation === 'replacement' || (relation === 'same' && (own.subnets === null || isAwaited === true))
  })
  const byName = fitting.filter(({ evidence }) => evidence.hasName)
  const byBoth = byName.find(({ evidence }) => evidence.hasAddress)
  if (byBoth !== undefined) return [byBoth]
  // Addresses pass from host to host, so a name says more.
  return byName.length > 0 ? byName : fitting.slice(0, 1)
}

export function compareHosts(own: ThisHost, host: KnownHost): IdentityEvidence {
  const ownName = own.name?.toLowerCase()
  return {
    hasState: own.subnets !== null && samePrefix(own.subnets[0], host.subnets[0]),
    hasAddress: host.address !== null && own.addresses.includes(host.address),
    hasName: [host.name, host.invitation].some((name) => name !== null && name.toLowerCase() === ownName),
    holderMachine: host.machine,
    ownMachine: own.machine,
  }
}

/** `db1 (192.0.2.11, 10.244.3.0/24)` */
export function knownHostInWords({ name, invitation, address, subnets }: KnownHost): string {
  const place = [address, ...subnets.map(formatPrefix)].filter((part) => part !== null).join(', ')
  return `${invitation ?? name ?? 'the node'} (${sanitize(place, 200)})`
}

/** Returns what the operator must do if this user of etcd may not have the host's subnets; else `null`. */
export function otherLoginRemedy({ subnets, login, invitation }: KnownHost, username: string | null): Remedy | null {
  const invitee = parseInvitedUser(username)
  const isAllowed = invitee === null ? login === null : samePrefix(invitee.subnet, subnets[0])
  if (isAllowed) return null
  const command = invitation === null ? sh`flannelette token` : sh`flannelette invite ${invitation}`
  return steps(
    step('Print a join command.', command, FIRST_HOST),
    'Run that command on this host, and add --same-host.',
  )
}

/**
 * Chooses the only candidate that does not run. @param best the candidate that fits best, whether it runs or not
 * @throws FlanneletteError `setup-failed` if `--same-host` needs a predecessor
 */
export function planSuccession(
  best: PredecessorHost | undefined,
  stopped: readonly PredecessorHost[],
  { isSameHost, hasSubnet, namesSubnets }: Readonly<Record<'isSameHost' | 'hasSubnet' | 'namesSubnets', boolean>>,
): { predecessor?: PredecessorHost; note?: Remedy; warning?: string } {
  if (stopped.length === 1) return { predecessor: stopped[0]! }
  if (stopped.length > 1) {
    const message = `several hosts have had the same name as this host: ${namedFew(stopped.map(knownHostInWords))}`
    const invite = sh`flannelette invite ${placeholder('NAME')} --subnet ${placeholder('CIDR')}`
    const remedy = steps(
      step('To take over one of their subnets, get an invitation for that subnet.', invite, FIRST_HOST),
      'Then join with its token, and add --same-host.',
    )
    if (isSameHost) throw setupError(message, remedy)
    return { note: steps(message, remedy) }
  }
  if (!isSameHost) return {}
  const warning = '--same-host has no effect: no earlier host has had the name or the address of this host'
  if (best === undefined) return hasSubnet ? {} : { warning }
  const refusal = stillRunning(best)
  // A namesake that runs must not make a repetition fail.
  if (!hasSubnet || best.evidence.hasState || namesSubnets) throw refusal
  return { note: `this node keeps its subnet: ${refusal.message}` }
}

function stillRunning({ address, subnets }: PredecessorHost): Error {
  const subnet = formatPrefix(subnets[0])
  const remedy = steps(
    'Switch that host off. To run a copy alongside it, join the copy with a token, and omit --same-host.',
    step(
      `If a different device now has the address ${address}, free the lease first.`,
      sh`flannelette remove-node ${subnet}`,
      FIRST_HOST,
    ),
  )
  return setupError(`the host at ${address} still runs with the lease ${subnet}`, remedy)
}

// Decides whose place a host takes that asks for a login, and under which name. It changes nothing.
import type { Invitee } from '../../config/invited-user.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { type Applicant, LoginRefusedError } from '../logins/login-request.ts'
import { isNamed, type ListedNode, nodeInWords, nodeWithSubnet } from '../node-list.ts'
import type { Register } from './register.ts'
import { isFree } from './subnets.ts'

/** With what a host asks. */
export type Credential =
  | {
      readonly kind: 'token'
      readonly id: string
      readonly invitee: Invitee | null
      /** The key of the first host's own node, which no token displaces. */
      readonly firstKey: string | null
      /** The revision of the lease whose holder has just been asked, and has not answered. */
      readonly silent?: number
    }
  /** The first host, for its own node or for a flanneld. `name` is given if the host counts as invited. */
  | { readonly kind: 'root'; readonly name?: string | undefined; readonly flanneld?: string }

export interface Placement {
  /** The node or the reservation whose subnet the host gets; `null` for a free subnet. */
  readonly place: ListedNode | null
  /** The records that end, because the host has another subnet now. */
  readonly abandoned: readonly ListedNode[]
  readonly name: string
  readonly isUnnamed: boolean
  /** True if `place` has another holder, which must not be running. */
  readonly displaces: boolean
}

/** @throws LoginRefusedError */
export function planPlacement(
  applicant: Applicant,
  credential: Credential,
  register: Pick<Register, 'nodes' | 'config'>,
): Placement {
  const { nodes } = register
  const own = nodes.find(({ record }) => record?.key === applicant.key) ?? null
  const invitee = credential.kind === 'token' ? credential.invitee : null
  const invited = invitee && nodeWithSubnet(invitee.subnet, nodes)
  const place = choosePlace(applicant, credential, register, own, invited)
  if (invited !== null && invited !== place && invited !== own && !isVacant(invited.lease)) {
    throw new LoginRefusedError('not-confirmed', `the invitation is that of ${nodeInWords(invited)}`)
  }
  if (credential.kind === 'token' && place !== own && place?.record?.key && place.record.key === credential.firstKey) {
    throw new LoginRefusedError('first-host', `${nodeInWords(place)} is the first host, which no token can replace`)
  }
  const isTakeover = place !== null && place !== own && !isVacant(place.lease)
  if (isTakeover && place === invited && !applicant.replaces) {
    throw new LoginRefusedError('not-confirmed', `the invitation is that of ${nodeInWords(place)}`)
  }
  const abandoned = [...new Set([own, invited])].filter((node): node is ListedNode => node !== null && node !== place)
  const others = nodes.filter((node) => node !== place && !abandoned.includes(node))
  const earlier = place?.record ?? own?.record ?? null
  const isRepair = credential.kind === 'root' || mayBeNewStore(others) || place?.awaited !== undefined
  const kept = applicant.isNamed && isRepair && earlier === null ? applicant.name : undefined
  const given = invitee?.name ?? (credential.kind === 'root' ? credential.name : undefined) ?? kept
  const wantedName = given ?? (place === own || isNamed(earlier) ? earlier?.name : undefined) ?? applicant.name
  const isUnnamed = given === undefined && !isNamed(earlier)
  return { place, abandoned, name: unusedName(wantedName, others), isUnnamed, displaces: isTakeover }
}

/** Returns whether an applicant may be the first node that changes to a new store. Only that one is believed about the lost store. */
export function mayBeNewStore(others: readonly ListedNode[]): boolean {
  return others.filter(({ record }) => record?.key !== null).length <= 1
}

function choosePlace(
  { subnets: [wanted], replaces }: Applicant,
  credential: Credential,
  register: Pick<Register, 'nodes' | 'config'>,
  own: ListedNode | null,
  invited: ListedNode | null,
): ListedNode | null {
  const holder = wanted === undefined ? null : nodeWithSubnet(wanted, register.nodes)
  if (holder === null) return wanted !== undefined && isFree(wanted, register) ? null : (own ?? invited)
  if (holder === own || holder === invited) return holder
  if (!replaces) return own ?? invited
  if (credential.kind === 'root') return holder
  // An invitation is for one host, and an invited host is replaced only with its invitation.
  const mayTake = invited === null ? !isNamed(holder.record) : holder.record === null
  if (mayTake) return holder
  throw new LoginRefusedError('invited', `this token may not take over the subnet of ${nodeInWords(holder)}`)
}

/** Hosts from one image often have one name. */
function unusedName(wanted: string, nodes: readonly ListedNode[]): string {
  const taken = new Set(nodes.map(({ record }) => record?.name.toLowerCase()))
  let name = wanted
  for (let number = 2; taken.has(name.toLowerCase()); number++) name = `${wanted.slice(0, MAX_STEM)}-${number}`
  return name
}

/** Leaves room for a number in a label of 63 characters. */
const MAX_STEM = 56

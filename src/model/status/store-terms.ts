// What the operator's tools need to know of a daemon's store, and the words for it. A status names no kind of store: the name
// in a lease shows that the store assigns subnets. No other reader of a status draws that conclusion.

import { shellCommand } from '../../base/shell-command.ts'
import type { LeaseStatus } from './lease-status.ts'

type Named = Pick<LeaseStatus, 'nodeName'>

export interface StoreTerms {
  /** As `LeaseStore.assignsSubnets`. */
  readonly assignsSubnets: boolean
  /** What the operator deletes to remove a node from the store. */
  readonly entry: string
  /** How a node stops publishing an address that is not its own. */
  readonly unsetPublicIp: string
  /** Returns the setting that makes a node use this address of its host. */
  selectAddress(address: string): string
}

const CHOSEN_SUBNETS: StoreTerms = {
  assignsSubnets: false,
  entry: 'lease',
  unsetPublicIp: 'leave --public-ip out',
  selectAddress: (address) => shellCommand('--iface', address),
}

const ASSIGNED_SUBNETS: StoreTerms = {
  assignsSubnets: true,
  entry: 'Node',
  unsetPublicIp: 'remove --public-ip or the annotation public-ip-overwrite',
  selectAddress: () => 'the annotation node-public-ip',
}

/** Returns the terms of the store from which a lease comes. */
export function storeTermsOf(lease: Named | null | undefined): StoreTerms {
  return lease?.nodeName === undefined ? CHOSEN_SUBNETS : ASSIGNED_SUBNETS
}

/** As `holderOf`, for a lease in a status. */
export function holderName({ nodeName, publicIp }: Named & Pick<LeaseStatus, 'publicIp'>): string {
  return nodeName ?? publicIp
}

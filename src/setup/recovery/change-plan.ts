// Decides whether a node can change to the store that `init` has made after the loss of the first host. The node must keep its
// subnets and its encryption. It may not write the network config, so each refusal names commands for the first host.

import { formatPrefix, samePrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { orNull } from '../../base/or-null.ts'
import { type Command, FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { configChanges } from '../../config/config-changes.ts'
import { dropsEncryption, encryptionLoss, isEncrypted, presharedKeyOf } from '../../config/encryption.ts'
import type { Invitee } from '../../config/invited-user.ts'
import { lacksBackend, parseNetworkConfig } from '../../config/network-config.ts'
import { fitsNetwork } from '../../model/lease/allocate.ts'
import { collide } from '../../model/lease/diff.ts'
import {
  identityInWords,
  identityOf,
  type Lease,
  leaseKey,
  sameHolder,
  sameSubnet,
  subnetTexts,
} from '../../model/lease/lease.ts'
import { sameTunnelEnd } from '../../model/lease/own-lease.ts'
import { strandedSubnets } from '../../model/lease/stranded.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { THEN_REPEAT } from '../changes/common-steps.ts'
import { setupError } from '../changes/record.ts'
import { type ListedNode, nodeInWords } from '../node-list.ts'

/** What a node has kept of its lost store. */
export interface RememberedNetwork {
  readonly config: string
  readonly own: Lease
  /** All public addresses at which the node has held its subnet. */
  readonly ownAddresses: readonly UnderlayAddress[]
  readonly peers: readonly Lease[]
  /** The lease of the lost first host; `null` if the node cannot tell which it is. */
  readonly first: Lease | null
  /** True on the lost first host itself, which has returned. */
  readonly wasFirst: boolean
}

export interface NewStore {
  readonly config: string
  readonly nodes: readonly ListedNode[]
  /** The node of the first host. */
  readonly first: ListedNode | null
  /** `null` unless the token is an invitation. */
  readonly invitee: Invitee | null
}

export interface StoreChange {
  /** The leases of peers that the new store is to get. */
  readonly peers: readonly Lease[]
  readonly warnings: readonly Remedy[]
}

const GIVE_UP_SUBNET = step(
  'To get a new subnet instead, leave the network and then join again.',
  sh`flannelette leave`,
)

/** Returns the advice to run a command on the first host, and then to repeat the join. */
function fixOnFirstHost(sentence: string, command: Command | null): Remedy {
  return steps(command === null ? sentence : step(sentence, command, FIRST_HOST), THEN_REPEAT)
}

/** @throws FlanneletteError `setup-failed` */
export function planStoreChange(remembered: RememberedNetwork, store: NewStore): StoreChange {
  refuseUnfitStore(remembered, store)
  refuseTakenSubnet(remembered, store)
  refuseWeakerConfig(remembered, store)
  const warnings: Remedy[] = []
  if (encryptionLoss(remembered.config, store.config) === 'psk') {
    warnings.push('the new store has a different PSK, so this node reaches only the nodes that have joined it')
  }
  // A store that has the memory of another node knows more than a node that may have been off for months.
  const isFilled = remembered.wasFirst || hasOtherNodes(remembered, store) || isOnSurvivor(remembered, store)
  if (isFilled) return { peers: [], warnings }

  const reclaim = commandToReclaim(remembered, store)
  if (reclaim !== null)
    warnings.push(
      step('The first host used to have a different subnet. You can give it that subnet back.', reclaim, FIRST_HOST),
    )
  const set = commandToSet(store.config, remembered.config)
  if (set !== null)
    warnings.push(step('The network used to have a different config. You can restore that config.', set, FIRST_HOST))
  const peers = remembered.peers.filter((peer) => isAvailable(peer, store))
  return { peers, warnings }
}

/** Refuses a store of another network, or with other ranges. @throws FlanneletteError `setup-failed` */
export function refuseUnfitStore(remembered: RememberedNetwork, store: NewStore): void {
  refuseUnrelatedStore(remembered, store)
  refuseOtherRanges(remembered, store)
}

/** A first host that joins stops its store. With the token of another network, its nodes would be left without one. */
function refuseUnrelatedStore({ wasFirst, peers }: RememberedNetwork, { nodes }: NewStore): void {
  if (!wasFirst || peers.length === 0) return
  const hasMoved = (peer: Lease): boolean =>
    nodes.some(({ lease }) => sameSubnet(lease, peer) && (sameHolder(lease, peer) || sameTunnelEnd(lease, peer)))
  if (peers.some(hasMoved)) return
  throw setupError(
    'this host runs the store of other nodes, and none of them has joined the store that the token belongs to',
    steps(
      'Check the token, or join those nodes to the new store first.',
      step('If one of those nodes is gone, remove it.', sh`flannelette remove-node ${placeholder('NAME')}`),
    ),
  )
}

/** Returns whether a node has become the first host in place. A new disk has another MAC or key. */
function isOnSurvivor({ peers }: RememberedNetwork, { first }: NewStore): boolean {
  return first !== null && peers.some((peer) => sameTunnelEnd(peer, first.lease))
}

function refuseOtherRanges(remembered: RememberedNetwork, store: NewStore): void {
  const [stranded] = strandedSubnets(parseNetworkConfig(store.config), remembered.own)
  if (stranded === undefined) return
  const message = `the subnet ${formatPrefix(stranded)} of this node does not fit the network config of the new store`
  const ranges = parseNetworkConfig(remembered.config)
  if (store.nodes.every(({ lease }) => fitsNetwork(ranges, lease))) {
    throw setupError(
      message,
      fixOnFirstHost('Restore the previous network config.', commandToSet(store.config, remembered.config)),
    )
  }
  if (hasOtherNodes(remembered, store)) throw setupError(`${message}, which has other nodes`, GIVE_UP_SUBNET)
  const recreate = sh`flannelette leave --delete-store && ${commandToInit(store.config, remembered.config)}`
  throw setupError(
    message,
    steps(
      step('Create the new store again. Add any other flags that you gave to its init.', recreate, FIRST_HOST),
      'Then repeat this command with the new token.',
    ),
  )
}

function refuseTakenSubnet(remembered: RememberedNetwork, store: NewStore): void {
  const { own } = remembered
  const rival = store.nodes.find((node) => collide(node.lease, leaseKey(own)) && !isOwn(node, remembered, store))
  if (rival === undefined) return
  const message = `in the new store, ${nodeInWords(rival)} has the subnet of this node`
  if (rival === store.first) {
    const reclaim =
      commandToReclaim(remembered, store) ?? sh`flannelette init --same-host --subnet ${placeholder('FREE_SUBNET')}`
    throw setupError(message, fixOnFirstHost('Move the first host to a different subnet.', reclaim))
  }
  const remove = sh`flannelette remove-node ${subnetTexts(rival.lease)[0]!}`
  throw setupError(message, steps(fixOnFirstHost('If no host uses that lease, free it.', remove), GIVE_UP_SUBNET))
}

function refuseWeakerConfig({ config }: RememberedNetwork, store: NewStore): void {
  const remedy = fixOnFirstHost('Restore the encryption settings of the network.', commandToSet(store.config, config))
  if (dropsEncryption(config, store.config)) {
    throw setupError('this node encrypts, and the network of the new store does not', remedy)
  }
  if (isEncrypted(store.config) && lacksPresharedKey(store.config, config)) {
    throw setupError('this node has a PSK, and the network of the new store has none', remedy)
  }
}

/** Returns `null` if the first host has its earlier subnets, or cannot get them. */
function commandToReclaim({ first }: RememberedNetwork, store: NewStore): Command | null {
  if (first === null || store.first === null || sameSubnet(first, store.first.lease)) return null
  if (strandedSubnets(parseNetworkConfig(store.config), first).length > 0) return null
  const isTaken = store.nodes.some(
    (node) =>
      node !== store.first &&
      collide(node.lease, leaseKey(first)) &&
      identityInWords(node.lease.attributes) !== identityInWords(first.attributes),
  )
  return isTaken ? null : sh`flannelette init --same-host --subnet ${subnetTexts(first).join(',')}`
}

/** The lease of this node may be there already: from a peer that has joined, or from `invite`. */
function isOwn(node: ListedNode, { own, ownAddresses }: RememberedNetwork, { invitee }: NewStore): boolean {
  const { lease } = node
  if (isVacant(lease)) return invitee !== null && isReservedFor(invitee, node)
  return ownAddresses.includes(identityOf(lease.attributes)) || sameTunnelEnd(lease, own)
}

function isReservedFor({ subnet }: Invitee, { lease }: ListedNode): boolean {
  return samePrefix(lease.tunnels[0].subnet, subnet)
}

function hasOtherNodes(remembered: RememberedNetwork, store: NewStore): boolean {
  return store.nodes.some((node) => node !== store.first && !isVacant(node.lease) && !isOwn(node, remembered, store))
}

function isAvailable(peer: Lease, { config, nodes }: NewStore): boolean {
  return fitsNetwork(parseNetworkConfig(config), peer) && !nodes.some(({ lease }) => collide(lease, leaseKey(peer)))
}

/**
 * Returns the command by which the first host gives a new store the config that this node remembers; `null` if no key differs.
 * The node may not write the config itself, because a config can name programs that all nodes run as root. The command never
 * weakens the encryption of `stored`. It makes a new PSK in place of the remembered one, which must not be printed.
 */
function commandToSet(stored: string, remembered: string): Command | null {
  const keepsBackend = encryptionLoss(stored, remembered) === 'encryption' || lacksBackend(remembered)
  const hasOtherType = parseNetworkConfig(stored).backendType !== parseNetworkConfig(remembered).backendType
  const words = configChanges(stored, remembered).flatMap(({ key, after }) => {
    if (/^backend\./i.test(key)) {
      if (keepsBackend || /\.psk$/i.test(key)) return []
      // `network set` drops the keys of the previous backend by itself.
      if (hasOtherType && after === null) return []
    }
    // A long value is cut off, and is no JSON then.
    const value = after === null ? '' : orNull(() => String(JSON.parse(after)))
    return value === null ? sh`${key}=${placeholder('VALUE')}` : `${key}=${value}`
  })
  const set = sh`flannelette network set ${words}`
  if (lacksPresharedKey(stored, remembered)) return sh`head -c 32 /dev/urandom | base64 | ${set} Backend.PSK=-`
  return words.length === 0 ? null : set
}

function lacksPresharedKey(stored: string, remembered: string): boolean {
  return presharedKeyOf(remembered) !== null && presharedKeyOf(stored) === null
}

/** Returns the `init` of a store with the remembered pod networks. */
function commandToInit(stored: string, remembered: string): Command {
  const { ipv4, ipv6 } = parseNetworkConfig(remembered)
  const flags: string[] = []
  if (ipv4 !== null) flags.push('--network', formatPrefix(ipv4.network))
  if (ipv6 !== null) flags.push('--ipv6-network', formatPrefix(ipv6.network))
  if (isEncrypted(stored) || isEncrypted(remembered)) flags.push('--backend', 'wireguard')
  return sh`flannelette init ${flags}`
}

// What a start finds out before it opens the backend: the state directory, the network config, the underlay, and the plan of
// the node that follows from them.

import { formatAddress, formatIpv6, type Prefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { checkNetworkConfig } from '../../config/check-network-config.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import {
  type AnnotatedAddresses,
  type Assignment,
  areAssigned,
  assignedSubnets,
  NO_ANNOTATED_ADDRESSES,
} from '../../model/lease/assignment.ts'
import { hasKey, identityInWords, type PublicAddresses, tunnelFor } from '../../model/lease/lease.ts'
import type { OnStore } from '../../model/lease/lease-store.ts'
import type { PersistedLease } from '../../model/state/state-directory.ts'
import { type KnownSubnets, type ReadSubnets, readSubnetFile } from '../../model/state/subnet-file.ts'
import type { NodePlan } from '../backend/node.ts'
import { tryPublishing, withdrawStale } from '../state/published-subnet.ts'
import type { AgentOptions } from './agent-options.ts'
import { planNode, podNetworks } from './node-plan.ts'
import { addressesOfLease, refuseOtherGateway, validateForNode } from './own-addresses.ts'
import { passedOverAddresses } from './passed-over-addresses.ts'
import { requestOfStart } from './previous-lease.ts'
import { readConfig, type StartConfig } from './start-config.ts'

export interface StartPlan extends StartConfig {
  readonly underlay: UnderlayInterface
  readonly addresses: PublicAddresses
  /** Of the assignment; without one, as an earlier start has read them. */
  readonly annotated: AnnotatedAddresses
  /** Addresses for the own lease in place of those of the interface; the first one of a family counts. */
  readonly publicAddresses: readonly UnderlayAddress[]
  readonly node: NodePlan
  /** Own lease of an earlier run. */
  readonly persisted: PersistedLease | null
  /** The subnets in subnet.env before this start, IPv4 first: pods may still use them. */
  readonly published: readonly Prefix[]
}

/** What an earlier run has left on this host. */
export interface PreviousRun {
  readonly persisted: PersistedLease | null
  /** subnet.env as it was before this start. */
  readonly file: ReadSubnets | null
  /** The subnets in that file, IPv4 first. */
  readonly published: readonly Prefix[]
}

/** Also removes published files that contradict the state directory. @throws FlanneletteError `usage` */
export function readPreviousRun(options: AgentOptions): PreviousRun {
  options.state.prepare()
  const persisted = options.state.readLease()
  // Read before a stale file is removed: a wrong line must not cost the subnet that another line names.
  const file = readSubnetFile(options.subnetFile)
  const published = subnetsIn(file)
  removeStaleFiles(persisted === null ? {} : { subnet: tunnelFor(persisted.lease, 'ipv4')?.subnet ?? null }, options)
  if (persisted?.isLost) removeStaleFiles({ subnet: null, ipv6Subnet: null }, options)
  tryPublishing(options)
  return { persisted, file, published }
}

/** Asks the store, and removes published files that contradict it. @throws FlanneletteError when the node cannot start */
export async function planStart(
  options: AgentOptions,
  previous: PreviousRun,
  signal: AbortSignal,
  onStore: OnStore,
): Promise<StartPlan> {
  const start = await readConfig(options, previous.persisted, signal, onStore)
  const persisted = applyAssignment(start, previous.persisted, options)
  const { findings } = checkNetworkConfig(start.rawConfig, start.backend.type)
  for (const { message } of findings) options.log.warn('config-notice', message)
  removeStaleFiles(podNetworks(start.config), options)
  const plan = await planOnHost(start, { ...previous, persisted }, options)
  if (options.rollout?.isOnTrial) await options.checkFirewallChange?.(plan)
  return plan
}

type PlanOptions = Pick<
  AgentOptions,
  'store' | 'clock' | 'log' | 'selectUnderlay' | 'publicAddresses' | 'tunnelFlags' | 'udpFlags'
>

/** Chooses the underlay and plans the node for a config. Changes nothing. @throws FlanneletteError as `planStart` */
export async function planOnHost(start: StartConfig, previous: PreviousRun, options: PlanOptions): Promise<StartPlan> {
  const { log } = options
  const { config, backend, assignment } = start
  const { persisted, file, published } = previous
  const annotated = assignment?.addresses ?? persisted?.annotated ?? NO_ANNOTATED_ADDRESSES
  const networks = podNetworks(config)
  const request = await requestOfStart(config, backend, { persisted, file, annotated }, options)
  const underlay = await options.selectUnderlay(request)
  const publicAddresses = [...annotated.published, ...options.publicAddresses]
  const own = { publicAddresses, underlay }
  const addresses = addressesOfLease(own)
  logUnderlay(underlay, addresses, options)
  for (const sentence of passedOverAddresses(assignment, { underlay, flagged: options.publicAddresses, networks })) {
    log.warn('underlay-passed-over', sentence)
  }
  refuseOtherGateway(backend, addressesOfLease({ ...options, underlay }), underlay)
  validateForNode(start, own)
  const node = planNode(config, backend, underlay, log)
  warnOfUnusedFlags(backend, options)
  return { ...start, underlay, addresses, annotated, publicAddresses, node, persisted, published }
}

/**
 * Removes published files of other subnets than the assigned ones. Returns the persisted lease unless it has other subnets.
 * @throws FlanneletteError `config-invalid`
 */
function applyAssignment({ config, assignment }: StartConfig, stored: PersistedLease | null, options: AgentOptions) {
  if (assignment === null) return stored
  withdrawUnassigned(assignment, options)
  const subnets = assignedSubnets(config, assignment)
  return stored?.lease.nodeName === assignment.nodeName && hasKey(stored.lease, subnets) ? stored : null
}

function withdrawUnassigned(assignment: Assignment, options: AgentOptions): void {
  const published = subnetsIn(readSubnetFile(options.subnetFile))
  if (!areAssigned(published, assignment)) removeStaleFiles({ subnet: null, ipv6Subnet: null }, options)
}

export function subnetsIn(file: ReadSubnets | null): Prefix[] {
  return [file?.subnet, file?.ipv6Subnet].flatMap((subnet) => subnet ?? [])
}

/** Removes published files that contradict what is known of this node. */
export function removeStaleFiles(known: KnownSubnets, options: AgentOptions) {
  if (options.inherited !== undefined) return // the running daemon has published them
  for (const path of withdrawStale(options, known)) {
    options.log.warn('subnet-file-stale', `${path} did not name this node's network and subnet, and was removed`)
  }
}

function logUnderlay(
  underlay: UnderlayInterface,
  addresses: PublicAddresses,
  { publicAddresses, log }: PlanOptions,
): void {
  for (const sentence of underlay.passedOver) log.warn('underlay-passed-over', sentence)
  const ipv6 = addresses.publicIpv6
  const own = underlay.addresses.map(formatAddress).join(' and ')
  log.info('underlay-chosen', `underlay interface ${underlay.name}, address ${own}`, {
    how: underlay.how,
    publicIp: identityInWords(addresses),
    ...(ipv6 === null ? {} : { publicIpv6: formatIpv6(ipv6) }),
  })
  if (ipv6 === null && publicAddresses.some((address) => familyOf(address) === 'ipv6')) {
    log.warn('option-without-effect', '--public-ipv6 has no effect: the network config has no tunnel over IPv6')
  }
}

/** Neither a backend without a tunnel nor WireGuard uses a flag of tunnels, and ipip none of UDP. */
function warnOfUnusedFlags({ type }: BackendConfig, options: PlanOptions): void {
  const { carrier, engine, protocol } = BACKENDS[type]
  const { tunnelFlags = [], udpFlags = [], log } = options
  const warn = (sources: readonly string[], why: string) => {
    for (const source of sources)
      log.warn('option-without-effect', `${source} has no effect: the backend ${type} ${why}`)
  }
  if (carrier !== 'tunnel') warn(tunnelFlags, 'has no tunnel')
  else if (engine === null) warn(tunnelFlags, 'has its own dataplane and keepalives')
  else if (protocol !== 'udp') warn(udpFlags, 'has no UDP header, and copies DF from each packet')
}

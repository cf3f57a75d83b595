// `flannelette network set` and `undo`: check a new network config, say what it means, and write it.

import { formatPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { namedFew, pluralize } from '../../base/text.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { DecodedConfig } from '../../config/check-network-config.ts'
import { checkNetworkConfig } from '../../config/check-network-config.ts'
import { type ConfigChange, configChanges } from '../../config/config-changes.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { endEncryptionOf, isEncrypted, presharedKeyOf } from '../../config/encryption.ts'
import { parseNetworkConfig, withExplicitBackend } from '../../config/network-config.ts'
import { TunnelPortError } from '../../daemon/backend/tunnel-port.ts'
import { fitsNetwork, type NetworkRanges } from '../../model/lease/allocate.ts'
import { backendKeptByMost } from '../../model/lease/implied-backend.ts'
import { holderOf, type Lease, nameOf } from '../../model/lease/lease.ts'
import { keepsSubnets, strandedSubnets } from '../../model/lease/stranded.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { isEncrypting } from '../../model/lease/wireguard-lease.ts'
import { hubCandidates } from '../../model/status/hub.ts'
import { leaseStatus } from '../../model/status/lease-status.ts'
import { addressAndName } from '../../model/status/node-names.ts'
import type { HostChoice } from '../../model/status/start-facts.ts'
import { LIST_NODES, SET_KEYS, SHOW_CONFIG } from '../changes/common-steps.ts'
import { setupError } from '../changes/record.ts'
import { editConfig, type KeyAssignment, parseAssignments } from './edit-config.ts'
import { effectsOf } from './effects.ts'
import type { PortCheck } from './new-tunnel-port.ts'
import { storedNodeInWords } from './node-outcomes.ts'
import type { LastChange, ReadConfig, StoredConfig, StoredNode } from './stored-config.ts'

/** The MTU for which effects are given on a host that is no node. */
const ETHERNET_MTU_BYTES = 1500

export interface ChangePlan {
  readonly changes: readonly ConfigChange[]
  readonly effects: readonly Remedy[]
  /** The nodes that keep the old config until their daemon is restarted. */
  readonly restartNeeded: readonly string[]
  /** True if containers lose addresses, which needs the operator's consent. */
  readonly removesSubnets: boolean
  /** True if the firewall of this host drops the packets of the new tunnel. */
  readonly isClosedHere: boolean
  /** True if containers are expected to be cut off, which needs `--force`. The effects say why. */
  readonly predictsOutage: boolean
  /** True if nodes give up encryption or their pre-shared key, which needs the operator's consent. */
  readonly weakensEncryption: boolean
}

export interface ChangeRequest {
  readonly stored: StoredConfig
  /** Tries a config on this host; `null` if the host is no node of the network. */
  readonly checkStart: ((rawConfig: string) => Promise<HostChoice>) | null
  /** Checks the ports of a backend; absent if the host is no node. */
  readonly checkPorts?: ((backend: BackendConfig, nodes: readonly StoredNode[]) => Promise<PortCheck>) | undefined
  /** Shows the plan, and resolves with whether it is to be written. */
  readonly agrees: (plan: ChangePlan) => Promise<boolean>
}

export interface ChangeResult extends ChangePlan {
  readonly outcome: 'changed' | 'unchanged' | 'declined'
  /** The text that etcd holds now. */
  readonly rawConfig: string
}

const NO_CHANGE: ChangePlan = {
  changes: [],
  effects: [],
  restartNeeded: [],
  removesSubnets: false,
  isClosedHere: false,
  predictsOutage: false,
  weakensEncryption: false,
}

/** Writes nothing when it fails. @throws FlanneletteError `usage`, `config-invalid`, `setup-failed`, and of the store */
export async function setKeys(assignments: readonly KeyAssignment[], request: ChangeRequest): Promise<ChangeResult> {
  const read = await request.stored.read()
  const leases = await request.stored.readLeases()
  const text = editConfig(withExplicitBackend(read.text, backendKeptByMost(leases)), assignments)
  const namesBackend = assignments.some(({ isOfBackend, name }) => isOfBackend && name.toLowerCase() === 'type')
  // After a restore, nodes may encrypt although the config does not.
  const isAimedAtNodes = namesBackend && leases.some(isEncrypting)
  return change(read, withEndEncryption(text, read.text, isAimedAtNodes), 'set', request)
}

/** Returns the new text with the `EndEncryption` that makes the nodes take it. The number never falls. */
function withEndEncryption(text: string, present: string, doNodesEncrypt = false): string {
  const givesUp = !isEncrypted(text) && (doNodesEncrypt || isEncrypted(present))
  const least = endEncryptionOf(present) + (givesUp ? 1 : 0)
  if (endEncryptionOf(text) >= least || checkNetworkConfig(text).derived === null) return text
  return editConfig(text, parseAssignments([`EndEncryption=${least}`]))
}

/** Returns the text that an undo of the last change writes. */
export function textAfterUndo({ before }: LastChange, rawConfig: string): string {
  // Only releases whose default was `udp` have recorded a config without `Backend`.
  return withEndEncryption(withExplicitBackend(before, 'udp'), rawConfig)
}

/** Takes the last `network set` back, once. @throws FlanneletteError as {@link setKeys} */
export async function undoLastChange(request: ChangeRequest): Promise<ChangeResult> {
  const read = await request.stored.read()
  const last = await request.stored.readLastChange()
  if (last !== null && !isInForce(last, read.text) && configChanges(read.text, last.before).length > 0) {
    throw setupError(
      'another program has changed the network config after the last network set, and an undo would discard that',
      steps(SHOW_CONFIG, step('Then change the keys yourself.', SET_KEYS)),
    )
  }
  return change(read, last === null ? read.text : textAfterUndo(last, read.text), 'undo', request)
}

export function isInForce({ after }: LastChange, rawConfig: string): boolean {
  return configChanges(after, rawConfig).length === 0
}

async function change(
  read: ReadConfig,
  text: string,
  kind: 'set' | 'undo',
  request: ChangeRequest,
): Promise<ChangeResult> {
  const { stored, agrees } = request
  const changes = configChanges(read.text, text)
  if (changes.length === 0) return { ...NO_CHANGE, outcome: 'unchanged', rawConfig: read.text }
  const after = decodeNew(text)
  const leases = await stored.readLeases()
  const inUse = withExplicitBackend(read.text, backendKeptByMost(leases))
  const before = checkNetworkConfig(inUse).derived === null ? null : decode(inUse)
  const ranges = { before: before?.config ?? null, after: after.config, movable: await stored.readMovableSubnets() }
  refuseStranding(leases, ranges)
  const hub = after.backend.wireguard?.hub
  const isNewHub = kind === 'set' && hub !== undefined && hub !== before?.backend.wireguard?.hub
  const nodes = await stored.readNodes(leases)
  if (isNewHub) requireOneHub(hub, nodes)
  const { interfaceBytes, warnings, isClosedHere, predictsOutage } = await tryOnHost(text, kind, nodes, request)
  const endsEncryption = !isEncrypted(text) && endEncryptionOf(text) > endEncryptionOf(read.text)
  const lagging = endsEncryption && !isEncrypted(read.text) ? leases.filter(isEncrypting).length : 0
  const removesKey = isEncrypted(text) && presharedKeyOf(read.text) !== null && presharedKeyOf(text) === null
  const plan: ChangePlan = {
    changes,
    effects: [
      ...(before === null ? [] : effectsOf(before, after, interfaceBytes)),
      ...(lagging > 0 ? [`Encryption ends on ${pluralize(lagging, 'node')} with an earlier config.`] : []),
      ...(removesKey ? ['The tunnels are no longer protected by a pre-shared key.'] : []),
      ...newNotices(read.text, text),
      ...warnings,
    ],
    restartNeeded: nodes.filter(({ holder }) => !holder?.appliesConfig).map(storedNodeInWords),
    removesSubnets: after.config.ipv6 === null && leases.some(({ tunnels }) => tunnels.length > 1),
    isClosedHere,
    predictsOutage,
    weakensEncryption: (endsEncryption && isEncrypted(read.text)) || lagging > 0 || removesKey,
  }
  if (!(await agrees(plan))) return { ...plan, outcome: 'declined', rawConfig: read.text }
  // A host may have joined while the operator read the plan.
  refuseStranding(await stored.readLeases(), ranges)
  await stored.replace({ ...read, text: inUse }, text, kind)
  return { ...plan, outcome: 'changed', rawConfig: text }
}

function requireOneHub(hub: string, nodes: readonly StoredNode[]): void {
  const named = nodes.map(({ lease, holder }) => ({
    ...leaseStatus(lease),
    ...(holder?.name && { hostName: holder.name }),
  }))
  const candidates = hubCandidates(hub, named).map(addressAndName)
  if (candidates.length === 1) return
  if (candidates.length === 0) {
    const remedy = steps('Give the name or the address of a node that has already joined.', LIST_NODES)
    throw usageError(`no node has the name or the public address "${hub}"`, remedy)
  }
  throw usageError(
    `the hub "${hub}" is ambiguous: it may be any of ${namedFew(candidates)}`,
    'Give a name or an address that only one node has.',
  )
}

function decode(rawConfig: string): DecodedConfig {
  const config = parseNetworkConfig(rawConfig)
  return { config, backend: decodeBackend(config) }
}

/** The errors have no line and column, because the operator has not written that text. */
function decodeNew(rawConfig: string): DecodedConfig {
  const errors = checkNetworkConfig(rawConfig).findings.filter(({ severity }) => severity === 'error')
  if (errors.length === 0) return decode(rawConfig)
  const message = `no node would start with the new config: ${errors.map((error) => error.message).join('; ')}`
  throw usageError(message, errors.find(({ remedy }) => remedy !== '')?.remedy ?? 'Correct these values.')
}

/** Returns the warnings of `config check` that the old config did not have. */
function newNotices(before: string, after: string): string[] {
  const messagesOf = (rawConfig: string) => checkNetworkConfig(rawConfig).findings.map(({ message }) => `${message}.`)
  const known = messagesOf(before)
  return messagesOf(after).filter((message) => !known.includes(message))
}

/** A blocker on this host does not rule out an undo, which the other nodes may need. */
async function tryOnHost(
  rawConfig: string,
  kind: 'set' | 'undo',
  nodes: readonly StoredNode[],
  { checkStart, checkPorts }: ChangeRequest,
) {
  try {
    const choice = await checkStart?.(rawConfig)
    const ports = await checkPorts?.(decode(rawConfig).backend, nodes)
    const { warnings = [], isClosedHere = false, isClosedAtPeer = false, strandsPeer = false } = ports ?? {}
    // A peer that has not followed the last change still listens on the port of the undo, so that no probe is answered.
    const predictsOutage = isClosedHere || strandsPeer || (isClosedAtPeer && kind === 'set')
    return { interfaceBytes: choice?.underlayMtu ?? ETHERNET_MTU_BYTES, warnings, isClosedHere, predictsOutage }
  } catch (cause) {
    if (!(cause instanceof FlanneletteError)) throw cause
    if (kind === 'undo') {
      return {
        interfaceBytes: ETHERNET_MTU_BYTES,
        warnings: [steps(`This host cannot use that config: ${cause.message}.`, cause.remedy)],
        isClosedHere: false,
        predictsOutage: true,
      }
    }
    const message = `this host cannot use the new config: ${cause.message}`
    const isPortBusy = cause instanceof TunnelPortError
    const remedy = steps(cause.remedy, isPortBusy && 'Nothing was changed, so also give your other settings again.')
    throw new FlanneletteError(cause.code, message, { remedy, cause })
  }
}

interface RangeChange {
  /** `null` for a config that is not valid. */
  readonly before: NetworkRanges | null
  readonly after: NetworkRanges
  /** See `StoredConfig.readMovableSubnets`. */
  readonly movable: ReadonlySet<string>
}

/**
 * Refuses a config under which a node would lose its lease, and its containers their addresses. A lease that does not fit the
 * present config either does not count.
 * @throws FlanneletteError `setup-failed`
 */
function refuseStranding(leases: readonly Lease[], { before, after, movable }: RangeChange): void {
  const inUse = leases.filter((lease) => before === null || strandedSubnets(before, lease).length === 0)
  const stranded = inUse.filter((lease) => !keepsSubnets(after, lease))
  if (stranded.length > 0) {
    const listed = stranded.map((lease) =>
      described(lease, strandedSubnets(after, lease).map(formatPrefix).join(' and ')),
    )
    throw setupError(
      `the change would strand ${pluralize(stranded.length, 'lease')}: ${namedFew(listed)}`,
      steps(
        'Choose values that keep these subnets.',
        step('Or remove each of these nodes first.', sh`flannelette remove-node ${placeholder('NAME')}`),
      ),
    )
  }
  // A lease has all its subnets in its key. A node without its own login writes the new key with an expiry.
  const isReplaced = (lease: Lease) => !fitsNetwork(after, lease) && (before === null || fitsNetwork(before, lease))
  const reservations = inUse.filter(
    (lease) => lease.expiresAtMs === null && isReplaced(lease) && !movable.has(nameOf(lease)),
  )
  if (reservations.length === 0) return
  const listed = reservations.map((lease) => described(lease, nameOf(lease)))
  throw setupError(
    `changing the address families would strand ${pluralize(reservations.length, 'reservation')}: ${namedFew(listed)}`,
    steps(
      step('Find the hosts that have yet to join or to be upgraded, and finish that first.', sh`flannelette doctor`),
      step('Free each remaining reservation.', sh`flannelette remove-node ${placeholder('NAME')}`),
      'After the change, reserve their subnets again.',
    ),
  )
}

function described(lease: Lease, subnets: string): string {
  if (isVacant(lease)) return `${subnets} reserved for an invited host`
  return `${subnets} ${lease.expiresAtMs === null ? 'reserved for' : 'of'} ${holderOf(lease)}`
}

// A lease as the text of a file: flannel's value on the first line, expiry and revision on the second. The file store and
// the state directory use this format.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { isHostName } from '../../base/host-name.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { machineOf, storedMachine } from '../../base/machine.ts'
import { parseJson } from '../../config/json-document.ts'
import { JsonFields } from '../../config/json-fields.ts'
import { formatLeaseValue, makeLease, parseLeaseValue } from './flannel-json.ts'
import { type Lease, type LeaseKey, MAX_NODE_ADDRESSES } from './lease.ts'

/** The same instant as an expiry, on the boot clock, which operators cannot set. */
export interface BootExpiry {
  /** `/proc/sys/kernel/random/boot_id`: a time of the boot clock is meaningless after a reboot. */
  readonly bootId: string
  readonly atBootMs: number
}

/** Far below 2⁵³, so that the next revisions are exact numbers too. */
export const LARGEST_REVISION = 2 ** 50
/** About three thousand years. The bound keeps every expiry a valid date (ECMA-262, Time Values). */
const LATEST_BOOT_MS = 1e14

/** Returns flannel's value, byte for byte, and a second line with expiry and revision. */
export function formatLeaseFile(
  lease: Lease,
  boot: BootExpiry | null = null,
  hostName: string | null = null,
  machine: string | null = null,
): string {
  const meta = {
    Expires: lease.expiresAtMs === null ? null : new Date(lease.expiresAtMs).toISOString(),
    Revision: lease.revision,
    Host: hostName ?? undefined,
    ...storedMachine(machine),
    Node: lease.nodeName,
    NodeAddresses: lease.nodeAddresses?.map(formatAddress).join(),
    ...(boot === null ? {} : { Boot: boot.bootId, ExpiresAtBootMs: Math.round(boot.atBootMs) }),
  }
  return `${formatLeaseValue(lease.attributes)}\n${JSON.stringify(meta)}\n`
}

/** The lease, with its expiry on the boot clock and name and machine of its host if the file has them. @throws JsonProblem */
export function parseLeaseFile(
  key: LeaseKey,
  text: string,
): { lease: Lease; boot: BootExpiry | null; hostName?: string; machine?: string } {
  const [value = '', meta = ''] = text.split('\n')
  const attributes = parseLeaseValue(value)
  if (meta.trim() === '') return { lease: makeLease(key, attributes, null, 0), boot: null }
  const fields = new JsonFields(meta, parseJson(meta), 'the second line')
  const expires = fields.get('Expires', 'string') ?? ''
  const expiresAtMs = expires === '' ? null : Date.parse(expires)
  if (Number.isNaN(expiresAtMs)) throw fields.refusal('Expires', 'must be a time such as 2026-01-31T12:00:00Z')
  const revision = fields.get('Revision', 'unsigned') ?? 0
  if (revision > LARGEST_REVISION) throw fields.refusal('Revision', `must be at most ${LARGEST_REVISION}`)
  const nodeName = fields.get('Node', 'string')
  const listed = (fields.get('NodeAddresses', 'string') ?? '').split(',', MAX_NODE_ADDRESSES)
  const nodeAddresses = listed.flatMap((address) => parseIpAddress(address) ?? [])
  const ofNode = { ...(nodeName ? { nodeName } : {}), ...(nodeAddresses.length > 0 ? { nodeAddresses } : {}) }
  const lease = { ...makeLease(key, attributes, expiresAtMs, revision), ...ofNode }
  const bootId = fields.get('Boot', 'string') ?? ''
  const atBootMs = fields.get('ExpiresAtBootMs', 'integer') ?? 0
  if (Math.abs(atBootMs) > LATEST_BOOT_MS) throw fields.refusal('ExpiresAtBootMs', 'is out of range')
  const { Host: hostName, Machine, Cards } = parseJsonObject(meta) ?? {}
  const machine = machineOf(Machine, Cards)
  const named = typeof hostName === 'string' && isHostName(hostName) ? { hostName } : {}
  const boot = bootId === '' ? null : { bootId, atBootMs }
  return { lease, boot, ...named, ...(machine !== null && { machine }) }
}

// The network config in etcd, and beside it the record by which `network undo` takes the last change back. One transaction
// writes both, and only if the config is still the one that was read.

import { systemClock } from '../../../base/clock.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { keyUnder } from '../../../config/etcd-options.ts'
import { type EtcdCalls, inBytes, type KeyRange, keysUnder } from '../../../daemon/store/etcd/calls.ts'
import { isRefusal } from '../../../daemon/store/etcd/failure.ts'
import { LeaseKeys, LeaseTable } from '../../../daemon/store/etcd/lease-table.ts'
import { holderKey } from '../../../daemon/store/etcd/name-keys.ts'
import { type Holder, parseHolder } from '../../../model/lease/holder.ts'
import { identityInWords, type Lease, leaseKey } from '../../../model/lease/lease.ts'
import { isVacant } from '../../../model/lease/vacant-lease.ts'
import { type LeaseStatus, leaseStatus } from '../../../model/status/lease-status.ts'
import { SET_KEYS, SHOW_CONFIG, THEN_REPEAT } from '../../changes/common-steps.ts'
import { setupError } from '../../changes/record.ts'

/** See docs/formats.md. */
const UNDO_VERSION = 1

export interface ReadConfig {
  readonly text: string
  /** The revision of its last write. */
  readonly revision: number
}

/** The texts of the config around the last `network set`. */
export interface LastChange {
  readonly before: string
  readonly after: string
}

export class StoredConfig {
  readonly #calls: EtcdCalls
  readonly #prefix: string

  constructor(calls: EtcdCalls, prefix: string) {
    this.#calls = calls
    this.#prefix = prefix
  }

  /** @throws FlanneletteError `config-missing`, and of the store */
  async read(): Promise<ReadConfig> {
    const [pair] = (await this.#calls.range(this.#key('config'))).pairs
    if (pair !== undefined) return { text: pair.value, revision: pair.modRevision }
    throw new FlanneletteError('config-missing', `etcd has no network config at ${keyUnder(this.#prefix, 'config')}`, {
      remedy: steps('Check --etcd-prefix.', step('Or start a new network.', sh`flannelette init`)),
    })
  }

  /** Resolves with `null` if no change is recorded. @throws FlanneletteError `setup-failed`, and of the store */
  async readLastChange(): Promise<LastChange | null> {
    const [pair] = (await this.#calls.range(this.#key('config-undo'))).pairs
    if (pair === undefined) return null
    const { version, before, after } = parseJsonObject(pair.value) ?? {}
    if (version === UNDO_VERSION && typeof before === 'string' && typeof after === 'string') return { before, after }
    const message = `${keyUnder(this.#prefix, 'config-undo')} is damaged, or a later version has written it`
    throw setupError(message, step('Change the keys back yourself.', SET_KEYS))
  }

  /** Resolves with all leases, reservations included. */
  async readLeases(): Promise<readonly Lease[]> {
    const table = new LeaseTable(new LeaseKeys(inBytes(this.#prefix), systemClock()))
    await table.list(this.#calls)
    return table.leases
  }

  /** Resolves with the nodes that have not published that they apply a config by themselves. */
  async readNodesToRestart(leases: readonly Lease[]): Promise<string[]> {
    const records = await this.#readNameKeys()
    return leases.flatMap((lease) => {
      const address = identityInWords(lease.attributes)
      const holder = this.#holderOf(lease, records)
      if (isVacant(lease) || holder?.appliesConfig) return []
      return holder?.name ? `${address} (${holder.name})` : address
    })
  }

  /** Resolves with the nodes that hold these leases, and the names that they have published. */
  async readNamedNodes(leases: readonly Lease[]): Promise<LeaseStatus[]> {
    const records = await this.#readNameKeys()
    return leases.flatMap((lease) => {
      const hostName = this.#holderOf(lease, records)?.name
      return isVacant(lease) ? [] : { ...leaseStatus(lease), ...(hostName && { hostName }) }
    })
  }

  #holderOf(lease: Lease, records: ReadonlyMap<string, string>): Holder | null {
    const record = parseHolder(records.get(inBytes(holderKey(this.#prefix, leaseKey(lease)))) ?? '')
    return record?.address === identityInWords(lease.attributes) ? record : null
  }

  async #readNameKeys(): Promise<ReadonlyMap<string, string>> {
    try {
      const { pairs } = await this.#calls.range(keysUnder(inBytes(keyUnder(this.#prefix, 'names/'))))
      return new Map(pairs.map(({ key, value }) => [key, value]))
    } catch (error) {
      if (isRefusal(error)) return new Map() // a role in an operator's etcd need not cover the names
      throw error
    }
  }

  /**
   * An undo deletes the record, so that a second one does not make the change again. A confirmation leaves it as it is.
   * @throws FlanneletteError `setup-failed` if the config was written since `read`, and of the store
   */
  async replace(read: ReadConfig, text: string, kind: 'set' | 'undo' | 'confirm'): Promise<void> {
    const config = this.#key('config')
    const undo = this.#key('config-undo').from
    const record = JSON.stringify({ version: UNDO_VERSION, before: read.text, after: text })
    const puts = [{ key: config.from, value: text, leaseId: null }]
    if (kind === 'set') puts.push({ key: undo, value: record, leaseId: null })
    const deletes = kind === 'undo' ? [undo] : []
    const when = [{ ...config, modRevision: read.revision }]
    const { done, pairs } = await this.#calls.commit({ when, puts, deletes, readOtherwise: config })
    // A transaction whose response was lost is sent again, and then finds its own text.
    if (done || pairs[0]?.value === text) return
    throw setupError(
      'another program has changed the network config meanwhile, and nothing was written',
      steps(SHOW_CONFIG, THEN_REPEAT),
    )
  }

  #key(name: string): KeyRange {
    return { from: inBytes(keyUnder(this.#prefix, name)), to: null }
  }
}

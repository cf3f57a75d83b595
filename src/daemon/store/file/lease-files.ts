// The lease files of the file store. An unreadable file affects no other: snapshots list it, and the last good
// content of that file stays valid until it expires or the file is gone.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import type { Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { fileProblem, readRegularFile } from '../../../base/own-file.ts'
import { formatSubnetKey, parseSubnetKey } from '../../../model/lease/flannel-json.ts'
import { type Holder, type HostNames, holdingKey } from '../../../model/lease/holder.ts'
import { identityInWords, type Lease, leaseKey, nameOf } from '../../../model/lease/lease.ts'
import { type BootExpiry, formatLeaseFile, parseLeaseFile } from '../../../model/lease/lease-file.ts'
import type { StoreOptions, UnreadableEntry } from '../../../model/lease/lease-store.ts'

interface KnownFile {
  /** Changes whenever the file is written or replaced. */
  readonly stamp: string
  readonly lease: Lease | null
  readonly boot: BootExpiry | null
  readonly hostName?: string
  readonly machine?: string
  /** Why its present content is not a lease; `null` if it is a lease. */
  readonly problem: string | null
}

export class LeaseFiles {
  readonly #directory: string
  readonly #clock: Clock
  readonly #bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
  #known = new Map<string, KnownFile>()
  #hostNames: HostNames | null = null

  constructor(directory: string, clock: Clock) {
    this.#directory = directory
    this.#clock = clock
  }

  /** The names in the files, as of the last `read`. */
  get hostNames(): HostNames {
    this.#hostNames ??= new Map(
      [...this.#known.values()].flatMap(({ lease, hostName }) =>
        lease === null || hostName === undefined
          ? []
          : [[holdingKey(nameOf(lease), identityInWords(lease.attributes)), hostName] as const],
      ),
    )
    return this.#hostNames
  }

  /** What the file of a lease says about its holder, as of the last `read`. */
  holderOf(lease: Lease): Holder | null {
    const { hostName = null, machine } = this.#known.get(formatSubnetKey(leaseKey(lease))) ?? {}
    if (machine === undefined) return null
    return { address: identityInWords(lease.attributes), name: hostName, machine, isInvited: false, isAsked: false }
  }

  format(lease: Lease, { hostName, machine }: Pick<StoreOptions, 'hostName' | 'machine'>): string {
    if (lease.expiresAtMs === null) return formatLeaseFile(lease, null, hostName, machine)
    const lifetimeMs = lease.expiresAtMs - this.#clock.wallMs()
    return formatLeaseFile(
      lease,
      { bootId: this.#bootId, atBootMs: this.#clock.bootMs() + lifetimeMs },
      hostName,
      machine,
    )
  }

  /**
   * All leases, expired ones included; none when the directory is missing. `unreadable` are files that hold no lease now,
   * `blocked` the subnets of those that never did: a node may hold them. Throws errors of the file system.
   */
  read(): { leases: Lease[]; blocked: Prefix[]; unreadable: UnreadableEntry[] } {
    const now = new Map<string, KnownFile>()
    for (const name of listNames(this.#directory)) {
      const file = this.#readOne(name)
      if (file !== null) now.set(name, file)
    }
    this.#known = now
    this.#hostNames = null
    const unknown = [...now].filter(([, file]) => file.lease === null)
    return {
      leases: [...now.values()].flatMap((file) =>
        file.lease === null ? [] : this.#withBootExpiry(file.lease, file.boot),
      ),
      blocked: unknown.flatMap(([name]) => parseSubnetKey(name) ?? []),
      unreadable: [...now].flatMap(([name, { problem: why }]) =>
        why === null ? [] : [{ key: parseSubnetKey(name), name: `${this.#directory}/${name}`, why }],
      ),
    }
  }

  #readOne(name: string): KnownFile | null {
    const path = `${this.#directory}/${name}`
    const before = this.#known.get(name)
    let stamp: string | undefined
    try {
      const stat = statSync(path)
      // Checked before it is opened: opening a pipe would block.
      if (!stat.isFile()) throw new Error('it is not a regular file')
      const present = `${stat.mtimeMs} ${stat.ino} ${stat.size}`
      if (before?.stamp === present) return before
      const text = readRegularFile(path, 'leaseValue')
      stamp = present
      const key = parseSubnetKey(name)
      if (key === null) throw new Error('its name is not a lease key such as 10.244.1.0-24')
      return { stamp, ...parseLeaseFile(key, text), problem: null }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null // released between listing and reading
      const message = fileProblem(error)
      // An entry that cannot be opened (lost+found, a link that loops, a file of another user) is tried at every read.
      stamp ??= `unreadable: ${message}`
      const { lease = null, boot = null } = before ?? {}
      return { stamp, lease, boot, problem: message }
    }
  }

  /** The expiry by this boot's clock, if the file has it: a step of the wall clock then ends no lease. */
  #withBootExpiry(lease: Lease, boot: BootExpiry | null): Lease {
    if (boot === null || boot.bootId !== this.#bootId) return lease
    return { ...lease, expiresAtMs: this.#clock.wallMs() + boot.atBootMs - this.#clock.bootMs() }
  }
}

function listNames(directory: string): string[] {
  try {
    return readdirSync(directory).filter((name) => !name.startsWith('.'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

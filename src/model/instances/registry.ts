// The registry of the daemons of this host. Each daemon has a record, a file that it keeps locked while it runs:
// NAMESPACE-NUMBER, the number being the smallest free one in its network namespace. The record contains the daemon's
// resources, so that no other daemon uses them; the lock shows if the daemon still runs, even after it was killed.
// Claims are made under one more lock, the guard; src/daemon/own-instance.ts makes them.

import { closeSync, existsSync, readdirSync, readlinkSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { isDirectory, removeEmptyDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock, openLockedWithDirectory } from '../../base/file-lock.ts'
import { orNull } from '../../base/or-null.ts'
import { isForeignFile, kindAt, readOwnFile, writeOwnFile } from '../../base/own-file.ts'
import { shellWord } from '../../base/text.ts'
import { DEFAULT_STATE_DIRECTORY } from '../../config/flag-table.ts'
import { hasEnded, networkNamespaceOf } from '../../host/process.ts'
import type { InUse } from '../../host/stale-entries.ts'

/** A takeover finds the running daemon here, whatever its version, so the name is fixed. */
export const REGISTRY_DIRECTORY = '/run/flannelette/seats'

const GUARD = 'lock'
/** Longest wait for the guard, milliseconds; a claim takes a few. */
const GUARD_TIMEOUT_MS = 2000
/** Longest wait for the lock of a record, milliseconds; a process that only checks a record holds its lock for less. */
export const CHECK_TIMEOUT_MS = 20
/** Network namespace and number. */
const RECORD = /^(\d+)-(\d+)$/

/** Files and directories that only one daemon may have. */
export interface InstanceFiles {
  readonly stateDirectory: string
  readonly subnetFile: string
  /** `null` for none. */
  readonly dockerOptsFile: string | null
  /** `null`: in the state directory. */
  readonly apiSocket: string | null
}

export interface NetworkResources {
  readonly devices: readonly string[]
  /** `10.244.0.0/16` */
  readonly networks: readonly string[]
  /** `null` without a tunnel. */
  readonly tunnel: {
    readonly dataplane: string
    readonly addresses: readonly string[]
    readonly port: number
  } | null
}

/** The identity of a daemon in a store: another store is another network. */
export interface Identity {
  readonly publicIp: string
  /** The store as configured, with an absolute path for a file store. */
  readonly store: string
}

export interface InstanceRecord extends InstanceFiles {
  readonly pid: number
  /** `null` until the network config is known. */
  readonly resources: NetworkResources | null
  readonly identities: readonly Identity[]
}

export interface Instance extends InstanceRecord {
  /** Inode of its network namespace. */
  readonly namespace: string
  readonly number: number
}

/** Placeholder for a record that cannot be read, for example while it is being written. */
const UNREADABLE: InstanceRecord = {
  pid: 0,
  stateDirectory: '',
  subnetFile: '',
  dockerOptsFile: null,
  apiSocket: null,
  resources: null,
  identities: [],
}

/** The stored form of a record. Daemons of other versions read it during a takeover, so its names are fixed. */
type StoredRecord = Omit<InstanceRecord, 'resources'> & { readonly place: NetworkResources | null }

function readRecord(path: string): InstanceRecord {
  try {
    const { place, ...record } = JSON.parse(readOwnFile(path)) as StoredRecord
    return { ...record, resources: place }
  } catch {
    return UNREADABLE
  }
}

/** Called only under the guard, by the process that holds the record's lock. */
export function writeRecord(directory: string, number: number, { resources, ...record }: InstanceRecord): void {
  const stored: StoredRecord = { ...record, place: resources }
  writeOwnFile(recordPath(directory, number), `${JSON.stringify(stored)}\n`, 'overwrite')
}

export function recordPath(directory: string, number: number): string {
  return `${directory}/${networkNamespaceOf('self')}-${number}`
}

export function numberOfRecord(fd: number): number {
  return Number.parseInt(readlinkSync(`/proc/self/fd/${fd}`).replace(/^.*-/, ''), 10)
}

/**
 * Excludes claims until the returned function is called. Returns `null` when another process has held the guard for
 * longer than any claim takes.
 * @throws Error of mkdir(2) or open(2)
 */
export async function holdGuard(directory: string): Promise<(() => void) | null> {
  const fd = await openLockedWithDirectory(`${directory}/${GUARD}`, GUARD_TIMEOUT_MS)
  return fd === null ? null : () => closeSync(fd)
}

/** Commands of any user read the records to find a daemon. */
export const RECORD_MODE = 0o644

/** Returns the records whose lock is held, in any network namespace. `sweep`: stale ones are removed. */
export async function readRecords(directory: string, sweep = false): Promise<readonly Instance[]> {
  const found: Instance[] = []
  for (const name of namesIn(directory)) {
    const [, namespace, number] = RECORD.exec(name) ?? []
    if (namespace === undefined) continue
    const path = `${directory}/${name}`
    const timeoutMs = sweep && namespace === networkNamespaceOf('self') ? CHECK_TIMEOUT_MS : 0
    const release = await holdFileLock(path, timeoutMs, RECORD_MODE).catch(() => null)
    if (release === null) {
      found.push({ ...readRecord(path), namespace, number: Number(number) })
    } else {
      if (sweep) rmSync(path, { force: true })
      release()
    }
  }
  return found.sort((a, b) => a.number - b.number)
}

/** Only a regular file can be a record or the guard. */
function namesIn(directory: string): string[] {
  const names = orNull(() => readdirSync(directory)) ?? []
  return names.filter((name) => kindAt(`${directory}/${name}`) === 'regular file')
}

/**
 * Returns the daemons that run in this network namespace, by number. `sweep`: stale records of all namespaces are
 * removed.
 */
export async function listInstances(directory = REGISTRY_DIRECTORY, sweep = false): Promise<readonly Instance[]> {
  const all = await readRecords(directory, sweep)
  // A daemon may have ended since its lock was tried.
  const runs = ({ pid }: Instance) => pid === UNREADABLE.pid || !hasEnded(pid)
  return all.filter((record) => record.namespace === networkNamespaceOf('self') && runs(record))
}

/**
 * Returns the records of daemons that have ended, in any network namespace, and the guard if no other record exists.
 */
export async function staleRecords(directory = REGISTRY_DIRECTORY): Promise<readonly string[]> {
  const running = new Set((await readRecords(directory)).map(({ namespace, number }) => `${namespace}-${number}`))
  const names = namesIn(directory)
  const stale = names.filter((name) => RECORD.test(name) && !running.has(name))
  const onlyGuardIsLeft = names.includes(GUARD) && stale.length === names.length - 1
  return [...stale, ...(onlyGuardIsLeft ? [GUARD] : [])].map((name) => `${directory}/${name}`)
}

/**
 * Removes the records of daemons that were killed, and the directory if it is then empty. A daemon removes its own
 * record when it stops, and stale ones when it starts; this function is for hosts where no daemon starts.
 * @throws Error of open(2) where this process has no permission
 */
export async function sweepRegistry(directory = REGISTRY_DIRECTORY): Promise<void> {
  const guard = `${directory}/${GUARD}`
  if (!isDirectory(directory) || isForeignFile(guard)) return
  const release = await holdFileLock(guard, 0)
  if (release === null) return // a daemon is making a claim, and sweeps too
  try {
    await readRecords(directory, true)
    if (!(await staleRecords(directory)).includes(guard)) return
    rmSync(guard)
    removeEmptyDirectory(directory)
  } finally {
    release()
  }
}

/** Resources of running daemons, which cleanup must keep. `null` when a daemon has not recorded its resources yet. */
export function inUseBy(instances: readonly Instance[]): InUse | null {
  const known = instances.flatMap(({ resources }) => (resources === null ? [] : [resources]))
  if (known.length < instances.length) return null
  return {
    instances: new Set(instances.map(({ number }) => number)),
    devices: new Set(known.flatMap(({ devices }) => devices)),
    networks: known.flatMap(({ networks }) => networks.flatMap((text) => parseIpPrefix(text) ?? [])),
  }
}

/** Returns the daemon that runs with a state directory, in any network namespace. */
export async function instanceOf(
  stateDirectory: string,
  directory = REGISTRY_DIRECTORY,
): Promise<Instance | undefined> {
  const path = resolve(stateDirectory)
  return (await readRecords(directory)).find((record) => record.stateDirectory === path && !hasEnded(record.pid))
}

export interface SelectedDaemon {
  readonly stateDirectory: string
  /** Path of its subnet file; `null` when it does not run. */
  readonly subnetFile: string | null
  /** A line about the other daemons of this host, printed beside the response; empty without any. */
  readonly notice: string
}

/**
 * Selects the daemon for a command without `--state-dir`: the daemon of the usual state directory, else the only daemon
 * that runs. @throws FlanneletteError `usage` when several run and none of them has the usual directory
 */
export async function selectDaemon(
  usual: string = DEFAULT_STATE_DIRECTORY,
  directory: string = REGISTRY_DIRECTORY,
): Promise<SelectedDaemon> {
  const running = (await listInstances(directory)).filter(({ pid }) => pid !== UNREADABLE.pid)
  const known = running.find(({ stateDirectory }) => stateDirectory === usual)
  const selected = known ?? (existsSync(usual) || running.length !== 1 ? undefined : running[0])
  const flagsOf = (some: readonly Instance[]) =>
    some.map(({ stateDirectory }) => `--state-dir ${shellWord(stateDirectory)}`)
  if (selected === undefined && running.length > 1 && !existsSync(usual)) {
    throw new FlanneletteError('usage', `${running.length} daemons run on this host`, {
      remedy: `Select a daemon with ${flagsOf(running).join(', or ')}.`,
    })
  }
  const others = flagsOf(running.filter((instance) => instance !== selected))
  const notice = others.length === 0 ? '' : `also running on this host: ${others.join(', ')}`
  return { stateDirectory: selected?.stateDirectory ?? usual, subnetFile: selected?.subnetFile ?? null, notice }
}

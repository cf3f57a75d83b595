// State of a lab between commands: one JSON file, written atomically. That of root is in /run, and gone after a reboot
// like the namespaces that it lists. Also finds out if this process runs on a host of a lab.

import { existsSync, readdirSync, renameSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { removeEmptyDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { jsonText } from '../../base/text.ts'
import { identify, isAlive, type ProcessIdentity } from '../../host/process.ts'
import { isRoot, namespacesDirectory, userDirectory } from '../../host/user-namespace.ts'
import { STATUS_FILE } from '../../model/state/file-names.ts'
import type { ExerciseName } from '../../tools/web/texts/exercise-catalog.ts'
import type { HostPlan, LabOptions, PodPlan } from './plan.ts'

/** Holds one directory for each lab. A user without a lab sees those of root. */
export function labsDirectory(): string {
  return `${userDirectory() ?? '/run/flannelette'}/lab`
}

/** Returns false for a user who sees the labs of root, and can only read them. */
export function ownsLabs(): boolean {
  return isRoot() || userDirectory() !== null
}

export interface LabHost extends Omit<HostPlan, 'subnet' | 'ipv6Subnet'> {
  /** The subnet of its lease, `10.244.1.0/24`; empty until its daemon is ready. */
  readonly subnet: string
  /** `null` in a lab without IPv6. */
  readonly ipv6Subnet: string | null
  readonly mtuBytes: number
  /** `null` after `fault crash`. */
  readonly daemon: ProcessIdentity | null
  /** The source of the program that `lab tunnel` has put in place of the daemon; `daemon` is then its process. */
  readonly tunnelFile?: string | undefined
}

export interface LabPod extends PodPlan {
  readonly address: string
  /** `null` in a lab without IPv6. */
  readonly ipv6Address: string | null
}

/** A fault as data; faults/table.ts says what each kind does. An empty list of hosts stands for all. */
export type Fault =
  | { readonly kind: 'loss' | 'duplicate' | 'reorder'; readonly percent: number }
  | { readonly kind: 'delay' | 'jitter'; readonly ms: number }
  | { readonly kind: 'rate'; readonly bitsPerSecond: number }
  | { readonly kind: 'mtu'; readonly bytes: number; readonly hosts: readonly string[] }
  | { readonly kind: 'cut' | 'store-away'; readonly hosts: readonly string[] }
  | { readonly kind: 'firewall' | 'rp-filter' | 'spoof' | 'crash'; readonly host: string }
  | { readonly kind: 'vni' | 'lease-expired' | 'lease-duplicate'; readonly host: string }
  /** Without `mac`, one that is plainly wrong. */
  | { readonly kind: 'mac'; readonly host: string; readonly mac?: number }
  | { readonly kind: 'api-away' | 'metadata-away' | 'credentials-expired' | 'quota' }
  | { readonly kind: 'throttle'; readonly percent: number }
  | { readonly kind: 'denied'; readonly permissions: readonly string[] }
  | { readonly kind: 'source-check'; readonly host: string }

export interface ExerciseState {
  readonly name: ExerciseName
  readonly seed: string
  /** Shell commands that repair the fault. */
  readonly repair: readonly string[]
  /** 0 to 3. */
  readonly hintsShown: number
  readonly solutionShown: boolean
  /** Set by `start --no-why`. */
  readonly isWhyOff?: boolean
}

/** A lab ends with the boot, so none is migrated. One of an earlier version is stale, and `lab down` removes it. */
export const LAB_STATE_VERSION = 2

export interface LabState {
  readonly version: typeof LAB_STATE_VERSION
  readonly name: string
  readonly phase: 'starting' | 'up'
  /** The command that brings it up, or brought it up. */
  readonly starter: ProcessIdentity
  /** True if the lab ends with the process that started it: without that process it is stale. */
  readonly owned: boolean
  readonly options: LabOptions
  readonly switchNamespace: string | null
  readonly hosts: readonly LabHost[]
  readonly pods: readonly LabPod[]
  readonly faults: readonly Fault[]
  /** Present in the lab of an exercise, whose fault is not in `faults`. */
  readonly exercise?: ExerciseState
}

export function labFiles(name: string) {
  const directory = `${labsDirectory()}/${name}`
  return { directory, state: `${directory}/state.json`, store: `${directory}/store` }
}

export function hostFiles(lab: string, host: string) {
  const directory = `${labFiles(lab).directory}/${host}`
  const stateDirectory = `${directory}/state`
  return {
    directory,
    subnetFile: `${directory}/subnet.env`,
    stateDirectory,
    statusFile: `${stateDirectory}/${STATUS_FILE}`,
    log: `${directory}/daemon.log`,
    /** A symbolic link to the lab's store, which faults remove or redirect. */
    store: `${directory}/store`,
    /** A store with the lab's leases and another network config. */
    otherStore: `${directory}/other-store`,
    savedLease: `${directory}/saved-lease`,
    savedFilter: `${directory}/saved-rp-filter.json`,
  }
}

/** Gives a host its store, in one step. */
export function linkStore(lab: string, host: string, target = labFiles(lab).store): void {
  const { store } = hostFiles(lab, host)
  symlinkSync(target, `${store}.${process.pid}`)
  renameSync(`${store}.${process.pid}`, store)
}

/**
 * Takes the lab's name by creating its directory together with the first state: of two commands only one succeeds, and
 * no other process sees a lab without a state. Returns false when the name is taken.
 */
export function claimLab(state: LabState): boolean {
  removeStaleClaims()
  const { directory } = labFiles(state.name)
  const prepared = `${labsDirectory()}/.${state.name}-${process.pid}`
  writeLabState(state, `${prepared}/state.json`)
  try {
    renameSync(prepared, directory)
    return true
  } catch (error) {
    rmSync(prepared, { recursive: true, force: true })
    if (['EEXIST', 'ENOTEMPTY'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw error
  }
}

/** Returns `null` without a state, or with an unreadable one: such a lab is stale and is to be removed. */
export function readLabState(name: string): LabState | null {
  return readLabStateFile(labFiles(name).state)
}

/** Reads a state of the version of this build; `null` for other content. */
export function readLabStateFile(path: string): LabState | null {
  const state = readAnyVersion(path)
  return state?.version === LAB_STATE_VERSION ? (state as LabState) : null
}

function readAnyVersion(path: string): { readonly version?: unknown } | null {
  return orNull(() => JSON.parse(readOwnFile(path)))
}

/** Returns a sentence if a later release wrote the state of this lab, else `null`. */
export function newerLabProblem(name: string): string | null {
  const version = readAnyVersion(labFiles(name).state)?.version
  if (typeof version !== 'number' || version <= LAB_STATE_VERSION) return null
  return `its state has version ${version}, and this flannelette reads up to ${LAB_STATE_VERSION}`
}

/** @throws FlanneletteError `lab-state` for the lab of a later release, which only `lab down` removes */
export function refuseNewerLab(name: string): void {
  const problem = newerLabProblem(name)
  if (problem === null) return
  const remedy = steps(
    'Use the version of flannelette that started the lab.',
    step('Or remove the lab.', sh`flannelette lab down --name ${name}`),
  )
  throw new FlanneletteError('lab-state', `cannot open the lab "${name}": ${problem}`, { remedy })
}

export function writeLabState(state: LabState, path = labFiles(state.name).state): void {
  writeFileAtomically(path, jsonText(state), { mode: 0o644, durable: false })
}

/** Removes directories of processes that died while they claimed a name: `.NAME-PID`, not yet renamed. */
function removeStaleClaims(): void {
  const labs = labsDirectory()
  if (!existsSync(labs)) return
  for (const entry of readdirSync(labs)) {
    const pid = /^\..*-(\d+)$/.exec(entry)?.[1]
    if (pid === undefined) continue
    const claimer = readLabStateFile(`${labs}/${entry}/state.json`)?.starter ?? identify(Number(pid))
    if (claimer === null || !isAlive(claimer)) rmSync(`${labs}/${entry}`, { recursive: true, force: true })
  }
}

/** Returns whether there were any files; unfinished claims of other labs are removed as well. */
export function removeLabFiles(name: string): boolean {
  const { directory } = labFiles(name)
  const present = existsSync(directory)
  rmSync(directory, { recursive: true, force: true })
  removeStaleClaims()
  const labs = dirname(directory)
  if (removeEmptyDirectory(labs)) removeEmptyDirectory(dirname(labs))
  return present
}

export function labNames(): string[] {
  const labs = labsDirectory()
  if (!existsSync(labs)) return []
  return readdirSync(labs)
    .filter((name) => !name.startsWith('.'))
    .sort()
}

/** @throws FlanneletteError `lab-state` with a remedy when there is no such lab */
export function requireLabState(name: string): LabState {
  const state = readLabState(name)
  if (state?.phase === 'up') return state
  refuseNewerLab(name)
  const others = labNames().filter((other) => other !== name)
  const remedy = steps(
    step('Start the lab.', sh`flannelette lab up --name ${name}`),
    others.length > 0 && `Or choose another lab: ${others.join(', ')}.`,
  )
  const what = state === null ? `there is no lab "${name}"` : `the lab "${name}" is not up`
  throw new FlanneletteError('lab-state', what, { remedy })
}

/** The lab's host on which a process runs. */
export interface LabContext {
  readonly lab: string
  readonly stateDirectory: string
  readonly subnetFile: string
  readonly log: string
  readonly names: ReadonlyMap<string, string>
}

/**
 * Returns the lab's host whose network namespace this process has, `null` outside of labs: commands about "this node"
 * find its files without flags.
 */
export function currentLabHost(): LabContext | null {
  const namespace = currentNamespace()
  if (namespace === null) return null
  for (const lab of labNames()) {
    const hosts = readLabState(lab)?.hosts ?? []
    const host = hosts.find((candidate) => candidate.namespace === namespace)
    if (host === undefined) continue
    const { stateDirectory, subnetFile, log } = hostFiles(lab, host.name)
    const names = new Map(hosts.map(({ name, underlayAddress }) => [name, underlayAddress]))
    return { lab, stateDirectory, subnetFile, log, names }
  }
  return null
}

/** Name of this process's network namespace, `null` for one without a name. */
export function currentNamespace(): string | null {
  return orNull(() => {
    const own = statSync('/proc/self/ns/net')
    const directory = namespacesDirectory()
    const isOwn = (name: string) => {
      const other = statSync(`${directory}/${name}`)
      return other.ino === own.ino && other.dev === own.dev
    }
    return readdirSync(directory).find(isOwn) ?? null
  })
}

/** Runs `work` while this process holds the lock file. @throws FlanneletteError `lab-state` with the message `busy` */
export async function withLabLock<T>(path: string, limitMs: number, busy: string, work: () => Promise<T>): Promise<T> {
  const release = await holdFileLock(path, limitMs)
  if (release === null) throw new FlanneletteError('lab-state', busy, { remedy: 'Wait for it to finish, or stop it.' })
  return work().finally(release)
}

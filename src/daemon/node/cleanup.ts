// Removes flannelette from a host: everything that carries its tag or name, and nothing else. All of it is found first and
// becomes a list of steps, which an operator may read before they run.
import { existsSync, readdirSync, rmSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { isDirectory, removeEmptyDirectory } from '../../base/directories.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { isListening } from '../../base/local-socket.ts'
import { isForeignFile, kindAt, readOwnFile, removeOwnFile } from '../../base/own-file.ts'
import { step as remedyStep, sh } from '../../base/remedy.ts'
import { pathOperand, shellCommand } from '../../base/shell-command.ts'
import type { InNamespace } from '../../host/command.ts'
import type { FirewallCommand } from '../../host/firewall/rules.ts'
import { findFlanneld } from '../../host/ownership.ts'
import { isNetworkAdmin } from '../../host/process.ts'
import { findStaleEntries, runRemoval, type StaleEntries } from '../../host/stale-entries.ts'
import {
  holdGuard,
  inUseBy,
  listInstances,
  REGISTRY_DIRECTORY,
  staleRecords,
  sweepRegistry,
} from '../../model/instances/registry.ts'
import { STATUS_FILE } from '../../model/state/file-names.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { planCloudCleanup } from './cloud-cleanup.ts'
import { findLeftFiles, type NodePaths } from './left-files.ts'

export interface CleanupOptions extends NodePaths {
  /** Whether MAC, lease and last peers are removed as well. */
  readonly state: boolean
  /** Plans the removal of what other programs of flannelette have put on the host. Default: nothing. */
  readonly planMore?: () => Promise<CleanupPlan>
  readonly registryDirectory?: string
  readonly namespace?: string
}

export type CleanupStep =
  | ({ readonly kind: 'command' } & FirewallCommand)
  /** A call to a cloud, which the command would make too. */
  | { readonly kind: 'call'; readonly argv: readonly string[]; readonly run: () => Promise<void> }
  | { readonly kind: 'file'; readonly path: string }
  /** Removed when its program has ended, which that does a moment after the deletion of its device. */
  | { readonly kind: 'program-socket'; readonly path: string }
  /** Removed if it is empty when its turn comes. */
  | { readonly kind: 'directory'; readonly path: string }

export interface CleanupPlan {
  readonly steps: readonly CleanupStep[]
  /** Sentences about what stays although it looks like ours. */
  readonly kept: readonly string[]
  /** Why the plan is incomplete; the command fails with it after the steps. */
  readonly failure?: FlanneletteError | undefined
}

/** Milliseconds that a WireGuard program has to end. */
const PROGRAM_END_MS = 2000
const PROGRAM_POLL_MS = 20
const NO_ENTRIES: StaleEntries = { commands: [], unlisted: [], devices: [], addresses: [] }

/**
 * Lists what flannelette left on the host. @throws FlanneletteError `device-busy` while the daemon of this state directory runs,
 * or one that has not recorded what it uses, `host-command`, `not-permitted`
 */
export async function planCleanup(options: CleanupOptions): Promise<CleanupPlan> {
  if (!isNetworkAdmin()) {
    const message = 'cannot list the rules and devices of this host: CAP_NET_ADMIN is missing'
    throw new FlanneletteError('not-permitted', message, {
      remedy: 'Run the command as root. Even --dry-run needs root.',
    })
  }
  if (kindAt(lockOf(options)) === 'regular file') {
    const release = await holdFileLock(lockOf(options), 0)
    if (release === null) throw daemonRunningError(pidIn(options.stateDirectory))
    release()
  }
  const { steps, kept } = await findAll(options)
  // A flanneld on this instance needs the same route.
  if (findFlanneld() !== null) return { steps, kept }
  const cloud = await planCloudCleanup(options.stateDirectory, process.env)
  const calls = cloud.removals.map((removal) => ({ kind: 'call' as const, ...removal }))
  return { steps: [...calls, ...steps], kept, failure: cloud.failure }
}

/** Plans without a check of the state directory's lock. @throws FlanneletteError as planCleanup */
async function findAll(options: CleanupOptions): Promise<CleanupPlan> {
  const registry = registryOf(options)
  const instances = await listInstances(registry)
  const inUse = inUseBy(instances)
  // A daemon that has not recorded what it uses may use anything that looks like ours.
  if (inUse === null) throw daemonRunningError(instances.find(({ resources }) => resources === null)?.pid || null)
  // A flanneld takes over the device, and uses the same names for its rules and files.
  const hasFlanneld = findFlanneld() !== null
  const found = hasFlanneld ? NO_ENTRIES : await findStaleEntries({ namespace: options.namespace }, inUse)
  const usedSubnetFiles = instances.map(({ subnetFile }) => subnetFile)
  const left = await findLeftFiles(options, { stale: found, usedDevices: inUse.devices, usedSubnetFiles, hasFlanneld })
  const due = left.filter(({ isPersisted }) => options.state || !isPersisted)
  const kept = [
    ...(hasFlanneld ? ['flanneld runs, so devices, routes, rules and subnet.env stay'] : []),
    ...instances.map((other) => `what the daemon of ${other.stateDirectory} (pid ${other.pid}) uses stays`),
    ...found.unlisted.map(({ program, error }) => `rules of ${program}, if any, stay: ${inOneLine(error)}`),
    ...due.flatMap(({ whyKept }) => whyKept ?? []),
  ]
  const files = [
    ...due.filter(({ whyKept }) => whyKept === null).map(({ kind, path }) => ({ kind, path })),
    ...(await staleRecords(registry)).map((path) => ({ kind: 'file' as const, path })),
  ]
  const isRemoved = (path: string) => files.some((file) => resolve(file.path) === resolve(path))
  const isEmptied = (path: string) => readdirSync(path).every((name) => isRemoved(`${path}/${name}`))
  const directories = [registry, options.stateDirectory].filter(
    (path) => kindAt(path) === 'directory' && isEmptied(path) && !isMountPoint(path),
  )
  const more = (await options.planMore?.()) ?? { steps: [], kept: [] }
  return {
    steps: [
      ...found.commands.map((command) => ({ kind: 'command' as const, ...command })),
      ...files,
      ...directories.map((path) => ({ kind: 'directory' as const, path })),
      ...more.steps,
    ],
    kept: [...kept, ...more.kept],
  }
}

/** A volume of a pod is a mount point, which can be emptied but not removed. */
function isMountPoint(path: string): boolean {
  return statSync(path).dev !== statSync(dirname(path)).dev
}

/**
 * Runs a plan. A daemon may have started since it was made, so the plan is made again while no daemon can register, and
 * only the steps of both plans run. A step that fails does not stop the next ones. Resolves with the steps that were skipped.
 * @throws FlanneletteError `device-busy` when a daemon was started meanwhile on this state directory, or one that has not
 * recorded what it uses; else the error of the first step that failed
 */
export async function runCleanup(options: CleanupOptions, { steps }: CleanupPlan): Promise<readonly CleanupStep[]> {
  const registry = registryOf(options)
  // No daemon starts while the lock's path holds a foreign file.
  const isLockable = isDirectory(options.stateDirectory) && !isForeignFile(lockOf(options))
  const release = isLockable ? await holdFileLock(lockOf(options), 0) : () => {}
  if (release === null) throw daemonRunningError(pidIn(options.stateDirectory))
  const failures: unknown[] = []
  // Two kinds of step wait until the locks are released: the records of the registry, which `sweepRegistry` removes unless
  // a daemon has taken them again, and the directories, which are not empty before.
  const isDeferred = (step: CleanupStep) => step.kind === 'directory' || isRegistryFile(step, options)
  const skipped: CleanupStep[] = []
  // Taking the guard creates the parent of the registry, which must not stay behind on a host that had none.
  const runtime = dirname(registry)
  const createsRuntime = kindAt(runtime) === null
  // The guard keeps daemons from registering. Where it cannot be taken, they cannot register either.
  const endGuard = await holdGuard(registry).catch(() => null)
  try {
    const plannedNow = new Set((await findAll(options)).steps.map(stepText))
    // A call reads the cloud again by itself.
    const isPlanned = (step: CleanupStep) => step.kind === 'call' || plannedNow.has(stepText(step))
    const immediate = steps.filter((step) => !isDeferred(step))
    skipped.push(...immediate.filter((step) => !isPlanned(step)))
    failures.push(...(await runAll(immediate.filter(isPlanned), options)))
    removeOwnFile(lockOf(options))
  } finally {
    endGuard?.()
    release()
    await sweepRegistry(registry).catch((error: unknown) => failures.push(error))
    if (createsRuntime) removeEmptyDirectory(runtime)
  }
  const directories = steps.filter(({ kind }) => kind === 'directory')
  failures.push(...(await runAll(directories, options)))
  if (failures.length > 0) throw failures[0]
  const mayStay = (step: CleanupStep) => isDeferred(step) || (step.kind === 'program-socket' && !skipped.includes(step))
  return [...skipped, ...steps.filter((step) => mayStay(step) && 'path' in step && existsSync(step.path))]
}

/** Returns whether the step removes a file of an instance, which is safe only while this process holds the instance's lock. */
function isRegistryFile(step: CleanupStep, options: CleanupOptions): boolean {
  return step.kind === 'file' && dirname(step.path) === registryOf(options)
}

/** Runs every step, also after a failure, and resolves with the errors. */
async function runAll(steps: readonly CleanupStep[], { namespace }: CleanupOptions): Promise<unknown[]> {
  const failures: unknown[] = []
  for (const step of steps) await runStep(step, { namespace }).catch((error: unknown) => failures.push(error))
  return failures
}

/** A step as a line for a shell. */
export function stepText(step: CleanupStep): string {
  if (step.kind === 'file' || step.kind === 'program-socket') return shellCommand('rm', '-f', pathOperand(step.path))
  if (step.kind === 'directory') return shellCommand('rmdir', '--ignore-fail-on-non-empty', pathOperand(step.path))
  const words = shellCommand(...step.argv)
  return step.kind === 'call' || step.input === undefined ? words : `${words} <<'END'\n${step.input}END`
}

async function runStep(step: CleanupStep, where: InNamespace): Promise<void> {
  if (step.kind === 'file') return rmSync(step.path, { force: true })
  if (step.kind === 'program-socket') return removeProgramSocket(step.path)
  if (step.kind === 'directory') return void removeEmptyDirectory(step.path)
  return step.kind === 'call' ? step.run() : runRemoval(step, where)
}

/** A socket on which a program still listens stays. */
async function removeProgramSocket(path: string): Promise<void> {
  const deadlineMs = performance.now() + PROGRAM_END_MS
  while (await isListening(path)) {
    if (performance.now() >= deadlineMs) return
    await pause(PROGRAM_POLL_MS)
  }
  removeOwnFile(path, 'socket')
}

function daemonRunningError(pid: number | null): FlanneletteError {
  const who = pid === null ? 'a daemon' : `a daemon (pid ${pid})`
  return new FlanneletteError('device-busy', `${who} runs on this host`, {
    remedy: pid === null ? 'Stop the daemon first.' : remedyStep('Stop the daemon first.', sh`kill ${pid}`),
  })
}

/** Returns the pid in the daemon's status; `null` for a daemon in a container, whose pid means another process here. */
function pidIn(stateDirectory: string): number | null {
  try {
    const { pid, launch } = JSON.parse(readOwnFile(`${stateDirectory}/${STATUS_FILE}`)) as Partial<DaemonStatus>
    return typeof pid === 'number' && pid !== 1 && launch?.by !== 'kubernetes' ? pid : null
  } catch {
    return null
  }
}

function registryOf({ registryDirectory = REGISTRY_DIRECTORY }: CleanupOptions): string {
  return registryDirectory
}

function lockOf({ stateDirectory }: CleanupOptions): string {
  return `${stateDirectory}/lock`
}

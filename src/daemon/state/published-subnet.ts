// Files with which a node publishes its subnets to other programs of the host: subnet.env and, if requested, the
// options of a Docker daemon derived from it. They change together: options of another subnet never exist beside it,
// and subnet.env, which other programs wait for, is written last.
import { statSync, watch } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { holdsAlready, writeFileAtomically, writingProblem } from '../../base/atomic-file.ts'
import { INPUT_LIMITS } from '../../base/input-limits.ts'
import { orNull } from '../../base/or-null.ts'
import { fileProblem, kindAt, readOwnFile, removeOwnFile } from '../../base/own-file.ts'
import type { Watch } from '../../base/reconciler.ts'
import { dockerOptions } from '../../model/state/docker-options.ts'
import { currentOptions, hasOnlyOptions, withoutOptions } from '../../model/state/options-in-subnet-file.ts'
import {
  isCurrentSubnetText,
  type KnownSubnets,
  readSubnetText,
  removeStaleSubnetFile,
  unwritable,
  writeSubnetFile,
} from '../../model/state/subnet-file.ts'
import { formatSubnetFile, type SubnetFile } from '../../model/state/subnet-file-text.ts'

export interface PublishedFiles {
  readonly subnetFile: string
  /** Absent: no Docker options are written. */
  readonly dockerOptsFile?: string
}

/**
 * Checks that both can be written, before a start writes to the store; changes nothing.
 * @throws FlanneletteError `usage`, as publishSubnet would after the lease is acquired
 */
export function tryPublishing({ subnetFile, dockerOptsFile }: PublishedFiles): void {
  const wanted = [
    [subnetFile, '--subnet-file'],
    [dockerOptsFile, '--docker-opts-file'],
  ] as const
  for (const [path, flag] of wanted) {
    const problem = path === undefined ? null : writingProblem(path)
    if (path !== undefined && problem !== null) throw unwritable(path, flag, problem)
  }
}

/** Writes both. @throws FlanneletteError `usage` when one cannot be written; no options exist then */
export function publishSubnet(files: PublishedFiles, subnet: SubnetFile): void {
  const { subnetFile, dockerOptsFile } = files
  if (isOneFile(files)) {
    writeSubnetFile(subnetFile, subnet, optionsFor(formatSubnetFile(subnet)))
    return
  }
  const present = readSubnetText(subnetFile) ?? ''
  // mk-docker-opts.sh empties the file before it appends to it, so an empty one stays.
  const wasRemoved = present !== '' && removeStaleSubnetFile(subnetFile, subnet)
  if (dockerOptsFile !== undefined) writeOptions(dockerOptsFile, optionsFor(formatSubnetFile(subnet)))
  try {
    // The options in subnet.env outlive the removal of its stale lines.
    writeSubnetFile(subnetFile, subnet, wasRemoved ? currentOptions(present, subnet) : undefined)
  } catch (error) {
    if (dockerOptsFile !== undefined) removeOwnFile(dockerOptsFile)
    throw error
  }
}

/** Returns whether `--docker-opts-file` names subnet.env itself. */
function isOneFile({ subnetFile, dockerOptsFile }: PublishedFiles): boolean {
  return dockerOptsFile !== undefined && resolve(dockerOptsFile) === resolve(subnetFile)
}

export interface FileFault {
  readonly path: string
  /** A predicate: `is missing`. */
  readonly fault: string
}

/** Returns the files that do not hold what `publishSubnet` writes. */
export function findFileFaults(files: PublishedFiles, subnet: SubnetFile): FileFault[] {
  const { subnetFile, dockerOptsFile } = files
  const options = () => optionsFor(formatSubnetFile(subnet))
  if (isOneFile(files)) return faultOf(subnetFile, (text) => isCurrentSubnetText(text, subnet, options()))
  return [
    ...faultOf(subnetFile, (text) => isCurrentSubnetText(text, subnet)),
    ...(dockerOptsFile === undefined ? [] : faultOf(dockerOptsFile, (text) => text === options())),
  ]
}

/** Returns whether mk-docker-opts.sh has replaced the lines of subnet.env by Docker options. */
export function isReplacedByOptions({ subnetFile }: PublishedFiles): boolean {
  return hasOnlyOptions(readSubnetText(subnetFile) ?? '')
}

/** Calls `onReplaced` as soon as that has happened: until the lines are back, the CNI plugin creates no pod. */
export function watchForOptions(files: PublishedFiles, onReplaced: () => void): Watch {
  const onEvent = (_: string, name: string | null) => {
    if (name === basename(files.subnetFile) && isReplacedByOptions(files)) onReplaced()
  }
  try {
    const watcher = watch(dirname(files.subnetFile), { persistent: false }, onEvent).on('error', onReplaced)
    return { stop: () => watcher.close() }
  } catch {
    return { stop: () => {} } // without inotify the next resync restores the lines
  }
}

function faultOf(path: string, isCurrent: (text: string) => boolean): FileFault[] {
  const kind = kindAt(path)
  if (kind !== 'regular file') return [{ path, fault: kind === null ? 'is missing' : `is a ${kind}` }]
  try {
    // The size comes first: another process may have written gigabytes. It also tells the same text in another encoding.
    const { size } = statSync(path)
    const text = size > INPUT_LIMITS.subnetFile.most ? '' : readOwnFile(path)
    const isIntact = size === Buffer.byteLength(text) && isCurrent(text)
    return isIntact ? [] : [{ path, fault: 'was changed by another process' }]
  } catch {
    return [] // a daemon without a file descriptor left learns nothing about the file
  }
}

/** Removes both; not an error when they are not there. */
export function withdrawSubnet({ subnetFile, dockerOptsFile }: PublishedFiles): void {
  if (dockerOptsFile !== undefined) removeOwnFile(dockerOptsFile)
  removeOwnFile(subnetFile)
}

/** Removes files that contradict the known state, and options not made from subnet.env. Returns their paths. */
export function withdrawStale(files: PublishedFiles, known: KnownSubnets): string[] {
  const { subnetFile, dockerOptsFile } = files
  const removed = removeStaleSubnetFile(subnetFile, known) ? [subnetFile] : []
  if (dockerOptsFile === undefined || isOneFile(files)) return removed
  if (kindAt(dockerOptsFile) !== 'regular file' || isDerived(dockerOptsFile, subnetFile)) return removed
  removeOwnFile(dockerOptsFile)
  return [...removed, dockerOptsFile]
}

/** subnet.env, and the options if they were made from it. */
export function publishedFiles({ subnetFile, dockerOptsFile }: PublishedFiles): string[] {
  return dockerOptsFile !== undefined && isDerived(dockerOptsFile, subnetFile)
    ? [dockerOptsFile, subnetFile]
    : [subnetFile]
}

/** Returns false also if a file is missing or invalid: any program may have written it. */
function isDerived(dockerOptsFile: string, subnetFile: string): boolean {
  const options = orNull(() => optionsFor(withoutOptions(readOwnFile(subnetFile, 'subnetFile'))))
  return options !== null && holdsAlready(dockerOptsFile, options)
}

/** The options as `flannelette docker-opts` without flags writes them. */
function optionsFor(subnetFile: string): string {
  return dockerOptions(subnetFile, {}, { individual: true, combined: true, key: 'DOCKER_OPTS', ipMasq: true })
}

function writeOptions(path: string, text: string): void {
  try {
    if (!holdsAlready(path, text)) writeFileAtomically(path, text, { mode: 0o644, durable: true })
  } catch (cause) {
    throw unwritable(path, '--docker-opts-file', fileProblem(cause), cause)
  }
}

// Gives the programs on a lab's host the files of a flannel node at their usual paths: subnet.env, the CNI config, and the
// addresses that host-local has reserved. They are mounted over those of the machine, for these programs only.

import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { makeDirectory, removeEmptyDirectory } from '../../base/directories.ts'
import { orNull } from '../../base/or-null.ts'
import { isForeignFile, readOwnFile, readRegularBytes } from '../../base/own-file.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { jsonText } from '../../base/text.ts'
import { userDirectory } from '../../host/user-namespace.ts'
import { currentLabHost, hostFiles, type LabPod, labsDirectory } from './lab-state.ts'

/** The usual paths, each with the folder below the host's directory that appears there. */
const MOUNTS = { '/run/flannel': '.', '/etc/cni': 'cni', '/var/lib/cni': 'cni-data' } as const

const LAB_CNI_NETWORK = 'cbr0'
const DEFAULT_FILE = 'net.d/10-flannel.conflist'
/** As for the lab's own pods, masquerading is left to the daemon. */
const DEFAULT_CONFIG = Buffer.from(
  jsonText({
    name: LAB_CNI_NETWORK,
    cniVersion: '0.3.1',
    plugins: [
      { type: 'flannel', delegate: { hairpinMode: true, isDefaultGateway: true, ipMasq: false } },
      { type: 'portmap', capabilities: { portMappings: true } },
    ],
  }),
)
/** The machine's files may hold credentials, and every user can read the directory of root's lab. */
const PRIVATE = { mode: 0o600, durable: false }
const PUBLIC = { mode: 0o644, durable: false }

/** The digest of each file as the lab last provided it, by its path below the directory. */
type Digests = Record<string, string | undefined>

/** Returns the shell commands that mount the files of a host. The first call writes them, so labs of any release get them. */
export function prepareHostPaths(lab: string, host: string, pods: readonly LabPod[]): string[] {
  const { directory } = hostFiles(lab, host)
  if (!existsSync(`${directory}/cni`)) {
    reservePodAddresses(lab, host, pods)
    writeDefaultCniConfig(`${directory}/cni`)
  }
  // A command that already runs on a host sees the files of that host, not those of the machine.
  if (currentLabHost() === null) copyMachineCniConfig('/etc/cni', `${directory}/cni`)
  // The holder provides the mount points of other users.
  if (userDirectory() === null) createMountPoints()
  return Object.entries(MOUNTS).map(
    ([path, folder]) => `[ ! -d ${path} ] || ${shellCommand('mount', '-n', '--bind', `${directory}/${folder}`, path)}`,
  )
}

/** Keeps host-local from giving the addresses of the lab's pods to other containers. */
export function reservePodAddresses(lab: string, host: string, pods: readonly LabPod[]): void {
  const reservations = `${hostFiles(lab, host).directory}/cni-data/networks/${LAB_CNI_NETWORK}`
  makeDirectory(reservations)
  for (const { name, address, ipv6Address } of pods) {
    for (const reserved of new Set([address, ipv6Address ?? address])) {
      writeFileAtomically(`${reservations}/${reserved}`, `${name}\r\neth0`, PUBLIC)
    }
  }
}

/** Lists the empty directories that labs have added to the machine. */
function mountPointsRecord(): string {
  return `${labsDirectory()}/.mount-points`
}

function createMountPoints(): void {
  for (const path of Object.keys(MOUNTS)) {
    // On a read-only file system the program runs without this path.
    const created = orNull(() => mkdirSync(path, { recursive: true }))
    if (created) appendFileSync(mountPointsRecord(), `${path}\n`)
  }
}

/** For the last lab only: the removal of a directory ends the mounts on it in all namespaces. */
export function removeMountPoints(): void {
  const created = orNull(() => readOwnFile(mountPointsRecord()).split('\n')) ?? []
  for (const path of Object.keys(MOUNTS)) if (created.includes(path)) removeEmptyDirectory(path)
  rmSync(mountPointsRecord(), { force: true })
}

export function writeDefaultCniConfig(directory: string): void {
  writeFileAtomically(`${directory}/${DEFAULT_FILE}`, DEFAULT_CONFIG, PUBLIC)
}

/**
 * Brings the copies in a host's directory up to date with the machine's directory. They win over flannel's usual config. A
 * file that a program on the host has written or deleted stays as it is, and never reaches the machine.
 */
export function copyMachineCniConfig(machineDirectory: string, directory: string): void {
  const record = `${directory}-digests.json`
  const provided: Digests = existsSync(record)
    ? JSON.parse(readOwnFile(record))
    : { [DEFAULT_FILE]: digestOf(DEFAULT_CONFIG) }
  const wanted = new Map([[DEFAULT_FILE, DEFAULT_CONFIG], ...readableFiles(machineDirectory)])
  const present = readableFiles(directory)
  for (const name of new Set([...Object.keys(provided), ...wanted.keys()])) {
    const path = `${directory}/${name}`
    const content = wanted.get(name)
    const isChangedOnHost = isForeignFile(path) || digestOf(present.get(name)) !== provided[name]
    if (isChangedOnHost || digestOf(content) === provided[name]) continue
    if (content === undefined) rmSync(path, { force: true })
    else writeFileAtomically(path, content, content === DEFAULT_CONFIG ? PUBLIC : PRIVATE)
    provided[name] = digestOf(content)
    writeFileAtomically(record, jsonText(provided), PRIVATE)
  }
}

/** Leaves out what this user may not read: Podman, for one, closes its directory to all but root. */
function readableFiles(directory: string): Map<string, Buffer> {
  const files = new Map<string, Buffer>()
  for (const name of orNull(() => readdirSync(directory, { recursive: true, encoding: 'utf8' })) ?? []) {
    const content = orNull(() => readRegularBytes(`${directory}/${name}`, 'stateFile'))
    if (content !== null) files.set(name, content)
  }
  return files
}

function digestOf(content: Buffer | undefined): string | undefined {
  return content === undefined ? undefined : createHash('sha256').update(content).digest('hex')
}

// Where the named network namespaces of this user are. Root has those of the machine. Those of another user live in the
// private /run of a holder, a process in a user namespace (src/learn/lab/holder.ts). Commands stay outside of it, with the
// machine's loopback and files; only the programs that they start for a namespace enter it.
//
// A user's files are in /tmp, because XDG_RUNTIME_DIR is missing after `su`, and is removed at logout while daemons still
// run.
import { lstatSync, readlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { orNull } from '../base/or-null.ts'
import { readOwnFile } from '../base/own-file.ts'
import { isAlive, type ProcessIdentity } from './process.ts'

/** Files in the private /run of a holder. */
export const HOLDER_FILES = {
  /** A link to the user's directory: in the user namespace every user is root, and cannot derive the path. */
  userLink: '/run/flannelette/user',
  /** A script that takes a working directory and a command line. */
  start: '/run/flannelette/start',
} as const

/** The holder's descriptor of the user namespace in which programs run. */
export const PROGRAMS_FD = 7

/** True in a holder's user namespace as well. */
export function isRoot(): boolean {
  return process.geteuid?.() === 0
}

/** The directory for the labs and the holder of a user who is not root. Another user may have taken this path. */
export function userDirectoryPath(): string {
  return resolve(tmpdir(), `flannelette-${process.geteuid?.()}`)
}

/** Returns the user's directory; `null` for the machine's root, and unless it exists and is closed to other users. */
export function userDirectory(): string | null {
  try {
    if (isRoot()) return readlinkSync(HOLDER_FILES.userLink)
    const path = userDirectoryPath()
    const found = lstatSync(path)
    return found.isDirectory() && found.uid === process.geteuid?.() && (found.mode & 0o077) === 0 ? path : null
  } catch {
    return null
  }
}

export function holderRecord(directory: string): string {
  return `${directory}/holder.json`
}

export function runningHolder(): ProcessIdentity | null {
  const directory = userDirectory()
  if (directory === null) return null
  const holder = orNull((): ProcessIdentity => JSON.parse(readOwnFile(holderRecord(directory))))
  return holder !== null && isAlive(holder) ? holder : null
}

/** Returns true if the files of a user's labs have outlived their namespaces, as after a reboot. */
export function hasLostHolder(): boolean {
  return !isRoot() && userDirectory() !== null && runningHolder() === null
}

/** Returns the directory that `ip netns` lists, as this process can read it. It need not exist. */
export function namespacesDirectory(): string {
  const directory = isRoot() ? null : userDirectory()
  if (directory === null) return '/run/netns'
  const holder = runningHolder()
  return holder === null ? `${directory}/no-namespaces` : `/proc/${holder.pid}/root/run/netns`
}

/**
 * Returns the command line that runs `argv` with the named namespaces of this user, and the right to use them. Each
 * program of it replaces itself by the next. `creator`: in the user namespace that must own new network namespaces.
 */
export function withOwnNamespaces(argv: readonly string[], role: 'user' | 'creator' = 'user'): string[] {
  const holder = isRoot() ? null : runningHolder()
  if (holder === null) return [...argv]
  const files = `/proc/${holder.pid}`
  const user = role === 'creator' ? `${files}/ns/user` : `${files}/fd/${PROGRAMS_FD}`
  // With --target, nsenter 2.41 enters mount and network before a user namespace that is a file, which the kernel refuses.
  const namespaces = [`--user=${user}`, `--mount=${files}/ns/mnt`, `--net=${files}/ns/net`]
  const enter = ['nsenter', ...namespaces, '--preserve-credentials']
  // Entering a mount namespace leads to its root directory.
  const workingDirectory = orNull(() => process.cwd()) ?? '/'
  return [...enter, 'sh', HOLDER_FILES.start, workingDirectory, ...argv]
}

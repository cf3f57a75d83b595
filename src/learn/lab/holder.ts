// Starts and ends the holder: the process that keeps the namespaces of a user who is not root, from the first of that
// user's labs to the last. src/host/user-namespace.ts finds and enters it.
//
// The holder is in the innermost of three user namespaces, each with the one uid of the user:
//
//   outer, as root      programs of the lab run here, with all capabilities in the two below
//   middle, as uid 1    tcpdump runs here. As root it would change its user, which fails where only one is mapped. It may
//                       capture because its uid owns the inner namespace (user_namespaces(7), "Capabilities")
//   inner, as root      owns the private /run and the network namespaces
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { removeEmptyDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { holdFileLock } from '../../base/file-lock.ts'
import { kindAt } from '../../base/own-file.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { jsonText, shellWord } from '../../base/text.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { endProcesses, identify } from '../../host/process.ts'
import {
  HOLDER_FILES,
  holderRecord,
  isRoot,
  PROGRAMS_FD,
  runningHolder,
  userDirectory,
  userDirectoryPath,
} from '../../host/user-namespace.ts'
import { labNames } from './lab-state.ts'
import { namespaceRefusal } from './user-blockers.ts'

/** Longest wait for a command that holds the lock, milliseconds: it may be removing a stale lab. */
const LOCK_LIMIT_MS = 30_000
const STOP_LIMIT_MS = 1000
const NEEDED_PROGRAMS = ['unshare', 'nsenter', 'mount', 'flock', 'hostname', 'ip']
const TCPDUMP_FD = 8
const WRAPPERS = '/run/flannelette/bin'

/**
 * Runs in the user's directory, which is `$0` and may be below /run. The lock on it stops systemd-tmpfiles from removing
 * old files. Without a line on its input, its starter has died before it recorded the holder.
 *
 * host-paths.ts needs an empty /etc/cni and /var/lib/cni, which a user cannot create. So their parents are replaced by
 * directories with links to all other entries. Plain files are copied, since AppArmor lets tcpdump read them by their paths.
 */
const HOLD = `set -e
exec 9<.
flock --shared 9
mount -n -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/netns /run/flannel "$0"
case $0 in /run/*) mount -n --no-canonicalize --bind . "$0" ;; esac
mkdir /run/machine
mount -n --rbind / /run/machine
for parent in /etc /var/lib; do
  [ -d $parent ] || continue
  mkdir -p /run/links$parent/cni
  cp $parent/* /run/links$parent 2>/dev/null || true
  ln -s /run/machine$parent/* /run/links$parent 2>/dev/null || true
  mount -n --bind /run/links$parent $parent
done
echo ready
read -r line
exec sleep infinity </dev/null >/dev/null 2>&1`

/**
 * Runs `claim`, which takes the name of a lab, while the holder runs and no other command can end it. Root needs no holder.
 * @throws FlanneletteError `not-permitted` with the setting that forbids a holder, `file-foreign`, `lab-state`
 */
export async function claimWithHolder(claim: () => Promise<void>): Promise<void> {
  if (isRoot()) return claim()
  const missing = NEEDED_PROGRAMS.find((program) => !isInstalled(program))
  if (missing !== undefined) throw new MissingProgramError(missing)
  const { directory, unlock } = await lockOwnDirectory()
  try {
    if (runningHolder() === null) await startHolder(directory)
    await claim()
  } catch (error) {
    await removeIfUnused(directory)
    throw error
  } finally {
    unlock()
  }
}

/** Ends the holder and removes the user's directory, unless a lab remains. */
export async function releaseHolder(): Promise<void> {
  const directory = userDirectory()
  const unlock = directory === null ? null : await lock(directory)
  if (directory === null || unlock === null) return
  await removeIfUnused(directory).finally(unlock)
}

async function removeIfUnused(directory: string): Promise<void> {
  if (labNames().length > 0) return
  const holder = runningHolder()
  if (holder !== null) await endProcesses([holder], STOP_LIMIT_MS)
  for (const path of [holderRecord(directory), `${directory}/lock`]) rmSync(path, { force: true })
  removeEmptyDirectory(directory)
}

/** Creates the directory if necessary. The lock file keeps it from being removed, and then taken by another user. */
async function lockOwnDirectory(): Promise<{ directory: string; unlock: () => void }> {
  const directory = userDirectoryPath()
  const remedy = 'Set TMPDIR to a directory that you own, and use the same value for every lab command.'
  for (;;) {
    try {
      mkdirSync(directory, { mode: 0o700 })
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'EEXIST') throw new FlanneletteError('lab-state', `cannot create ${directory} (${code})`, { remedy })
    }
    if (userDirectory() === null) {
      if (kindAt(directory) === null) continue
      throw new FlanneletteError('file-foreign', `${directory} is not a directory that only you can use`, { remedy })
    }
    const unlock = await lock(directory)
    if (unlock !== null && userDirectory() !== null) return { directory, unlock }
    unlock?.()
  }
}

/** Resolves with `null` if the previous owner of the lock has removed the directory. */
async function lock(directory: string): Promise<(() => void) | null> {
  try {
    const unlock = await holdFileLock(`${directory}/lock`, LOCK_LIMIT_MS)
    if (unlock !== null) return unlock
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
  throw new FlanneletteError('lab-state', 'another command is starting or removing a lab', {
    remedy: 'Wait for that command to finish, or stop it.',
  })
}

async function startHolder(directory: string): Promise<void> {
  const keepingNamespaceAs = (fd: number) => ['sh', '-c', `exec ${fd}</proc/self/ns/user && exec "$@"`, 'sh']
  const words = [
    ...['--map-root-user', ...keepingNamespaceAs(PROGRAMS_FD)],
    ...['unshare', '--map-user=1', '--map-group=1', ...keepingNamespaceAs(TCPDUMP_FD)],
    ...['unshare', '--map-root-user', '--mount', '--propagation=slave', '--net', 'sh', '-c', HOLD, directory],
  ]
  const child = spawn('unshare', words, {
    detached: true,
    cwd: directory,
    env: { PATH: process.env.PATH, LC_ALL: 'C' },
  })
  await once(child, 'spawn')
  child.stdin.on('error', () => {})
  const errors = text(child.stderr)
  const isReady = await Promise.race([once(child.stdout, 'data').then(() => true), errors.then(() => false)])
  try {
    const holder = isReady ? identify(child.pid!) : null
    if (holder === null) throw namespaceRefusal(await errors)
    writePrivateFiles(holder.pid, directory)
    writeFileAtomically(holderRecord(directory), jsonText(holder), { mode: 0o600, durable: false })
    child.stdin.write('\n')
  } finally {
    child.stdin.end()
    await errors
    child.unref()
  }
}

function writePrivateFiles(pid: number, directory: string): void {
  const root = `/proc/${pid}/root`
  const script = (path: string, ...lines: string[]) =>
    writeFileAtomically(root + path, ['#!/bin/sh', ...lines, ''].join('\n'), { mode: 0o755, durable: false })
  script(HOLDER_FILES.start, 'cd "$1" 2>/dev/null', 'shift', `export PATH="${WRAPPERS}:$PATH"`, 'exec "$@"')
  script(
    `${WRAPPERS}/tcpdump`,
    `export PATH=${shellWord(process.env.PATH ?? '')}`,
    `exec ${shellCommand('nsenter', `--user=/proc/${pid}/fd/${TCPDUMP_FD}`, '--preserve-credentials', 'tcpdump')} "$@"`,
  )
  symlinkSync(directory, root + HOLDER_FILES.userLink)
}

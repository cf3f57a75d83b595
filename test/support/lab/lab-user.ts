// An ordinary user of the lab: every command is a separate process of that user, with Debian's PATH for users.
import { chmodSync, readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { onTestFinished } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { ROOT } from '../rules/source-tree.ts'
import { flannelette } from './daemon-under-test.ts'

export const NOBODY = 65534
export const USER_LIMIT = { timeoutMs: 120_000 }
/** The mode of the machine's device is not the test's to choose, so each command gets a node in a new mount namespace. */
const OWN_TUN = 'mount -t tmpfs tmpfs /dev/net && mknod -m "$0" /dev/net/tun c 10 200 && exec "$@"'
/** Podman leaves a directory there that only root may read. */
const CLOSED_CNI = '[ ! -d /etc/cni ] || mount -t tmpfs -o mode=700 tmpfs /etc/cni'

/**
 * Arguments: another Debian, an empty directory, and the three paths that it gets from this machine. The kernel allows no
 * user namespace in a chroot, so the script replaces the root of its mount namespace. It opens /root in the overlay, because
 * the clone or Node may lie there.
 */
const OTHER_DEBIAN = `
mount -t tmpfs tmpfs "$1" && cd "$1" && mkdir -m 755 upper work root
mount -t overlay overlay -o "lowerdir=$0,upperdir=upper,workdir=work" root
chmod o+x root/root
for directory in /proc /sys /dev "$2" "$3"; do mkdir -p "root$directory" && mount --rbind "$directory" "root$directory"; done
mkdir -p "root$(dirname "$4")" && touch "root$4" && mount --bind "$4" "root$4"
shift 4
cd root && pivot_root . mnt && umount --lazy /mnt && exec "$@"`

interface LabUserOptions {
  readonly uid?: number
  readonly tmp?: string
  readonly tunMode?: string
  /** The root directory of another Debian, whose programs the lab uses. Default: those of this machine. */
  readonly debian?: string
  /** Directories that come first in the PATH. */
  readonly programs?: readonly string[]
}

export function sharedTmp(): string {
  const tmp = temporaryDirectory()
  chmodSync(tmp, 0o1777)
  return tmp
}

/** A user whose labs are removed after the test. */
export function labUser(options: LabUserOptions = {}) {
  const { uid = NOBODY, tmp = sharedTmp(), tunMode = '666', debian, programs = [] } = options
  const inDebian =
    debian === undefined
      ? []
      : ['unshare', '--mount', 'sh', '-ec', OTHER_DEBIAN, debian, temporaryDirectory(), ROOT, tmp, process.execPath]
  const path = [...programs, dirname(process.execPath), '/usr/bin', '/bin'].join(':')
  const command = (argv: readonly string[]) => [
    ...inDebian,
    ...['unshare', '--mount', 'sh', '-c', `${CLOSED_CNI}; ${OWN_TUN}`, tunMode],
    ...['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups'],
    ...['env', '-i', '-C', tmp, `PATH=${path}`, `TMPDIR=${tmp}`, ...argv],
  ]
  const words = (line: string, more: string[]) => command(flannelette(...line.split(' '), ...more))
  const tries = (line: string, ...more: string[]) => attempt(words(line, more), USER_LIMIT)
  const says = (line: string, ...more: string[]) => run(words(line, more), USER_LIMIT)
  const json = async (line: string) => JSON.parse((await tries(`${line} -o json`)).stdout)
  onTestFinished(async () => {
    if (readdirSync(tmp).length === 0) return
    for (const name of ['lab', 'second']) await tries(`lab down --name ${name}`)
  })
  /** Files, and processes that have the directory in their environment or as working directory. */
  const leftovers = async () => {
    const pids = (await attempt(['pgrep', '--runstates=R,S,D,T', '-u', String(uid)])).stdout.split('\n').filter(Boolean)
    const isOfTest = async (pid: string) =>
      (await attempt(['sh', '-c', `cat /proc/${pid}/environ; readlink /proc/${pid}/cwd`])).stdout.includes(tmp)
    const processes = await Promise.all(pids.map(async (pid) => ((await isOfTest(pid)) ? [pid] : [])))
    return [...readdirSync(tmp), ...processes.flat()]
  }
  return { tmp, command, tries, says, json, leftovers }
}

// The etcd of this host's member: the program that runs, and the one that is installed. An upgrade of the package replaces the
// file and restarts only Debian's own unit, so the member goes on with the deleted program.
import { readdirSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { orNull } from '../../base/or-null.ts'
import { sharesNetwork } from '../../host/process.ts'
import { wordsOf } from '../../model/instances/daemon-arguments.ts'
import { storePaths } from '../etcd/layout.ts'
import { readEtcdVersion } from '../etcd/version.ts'
import { findEtcd } from './prepare.ts'

export interface LocalEtcd {
  /** `null` while the member does not run. */
  readonly running: { readonly path: string; readonly isReplaced: boolean } | null
  /** The etcd in PATH; `null` if the member runs that file, or if it is missing. */
  readonly installed: { readonly path: string; readonly version: string } | null
}

/** proc(5) appends it to the path of a program that was unlinked. */
const DELETED = ' (deleted)'

export async function readLocalEtcd(directory: string): Promise<LocalEtcd> {
  const running = findRunning(directory)
  const current = running?.isReplaced === false ? running.path : null
  const path = orNull(() => realpathSync(findEtcd()))
  // The start of the member reports a program that does not work.
  const version = path === null || path === current ? null : await readEtcdVersion(path).catch(() => null)
  return { running, installed: path === null || version === null ? null : { path, version } }
}

/** Finds the member by its arguments, because systemd, a command in the foreground or the operator may have started it. */
function findRunning(directory: string): LocalEtcd['running'] {
  const { config, member } = storePaths(directory)
  const isMember = (pid: number): boolean =>
    statSync(`/proc/${pid}`).uid === statSync(member).uid &&
    wordsOf(pid)[1] === `--config-file=${config}` &&
    sharesNetwork(pid)
  for (const pid of readdirSync('/proc').map(Number).filter(Number.isInteger)) {
    // A process may end while it is read.
    const link = orNull(() => (isMember(pid) ? readlinkSync(`/proc/${pid}/exe`) : null))
    if (link === null) continue
    const isReplaced = link.endsWith(DELETED)
    return { path: isReplaced ? link.slice(0, -DELETED.length) : link, isReplaced }
  }
  return null
}

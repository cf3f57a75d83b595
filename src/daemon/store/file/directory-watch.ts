// Hints of changes in the directory of a file store, by inotify(7).
import { type FSWatcher, lstatSync, statfsSync, watch } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Watch } from '../../../base/reconciler.ts'

/**
 * File systems that only this kernel changes, by their types in statfs(2): ext4, XFS, Btrfs, F2FS, ZFS, tmpfs, overlayfs.
 * inotify does not report what another machine writes to NFS or to a shared folder.
 */
const LOCAL_TYPES = [0xef53, 0x58465342, 0x9123683e, 0xf2f52010, 0x2fc12fc1, 0x01021994, 0x794c7630]

interface DirectoryWatch extends Watch {
  /** False if changes may pass without a hint, as for a missing directory or with no inotify instance left. */
  readonly isComplete: boolean
}

/** Calls `wake` after changes in the store and its `subnets`. A watch follows the directories that exist at its start. */
export function watchStoreDirectory(directory: string, wake: () => void): DirectoryWatch {
  const watchers: FSWatcher[] = []
  const add = (path: string, onlyName?: string): boolean => {
    const onEvent = (_: string, name: string | null) => (onlyName === undefined || name === onlyName) && wake()
    watchers.push(watch(path, { persistent: false }, onEvent).on('error', wake))
    return LOCAL_TYPES.includes(statfsSync(path).type)
  }
  const stop = () => {
    for (const watcher of watchers) watcher.close()
  }
  try {
    // Only its parent reports that a link was removed or leads elsewhere.
    const isLinkWatched = !lstatSync(directory).isSymbolicLink() || add(dirname(directory), basename(directory))
    return { stop, isComplete: [isLinkWatched, add(directory), add(`${directory}/subnets`)].every(Boolean) }
  } catch {
    return { stop, isComplete: false }
  }
}

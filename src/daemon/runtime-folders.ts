// Notices that a folder which the unit's sandbox keeps writable in /run was deleted. The kernel then removes its mount, and the
// daemon can neither create the folder nor write to a new one. systemd creates and mounts it at the next start.
import { accessSync, constants, watch } from 'node:fs'
import { inOneLine } from '../base/errors.ts'
import type { Log } from '../base/log.ts'

/** The unit creates this file, without which iptables-legacy does not run. */
const IPTABLES_LOCK = '/run/xtables.lock'

export interface DeletedPath {
  readonly deletedPath: string
}

/** Never resolves outside a unit with a read-only /run. */
export function awaitDeletedRuntimeFolder(log: Log): Promise<DeletedPath> {
  return new Promise((resolve) => {
    const folders = process.env.RUNTIME_DIRECTORY?.split(':')
    if (folders === undefined || isWritable('/run')) return
    const paths = [...folders, IPTABLES_LOCK].filter(isWritable)
    const check = (): void => {
      const deletedPath = paths.find((path) => !isWritable(path))
      if (deletedPath !== undefined) resolve({ deletedPath })
    }
    const warn = (error: unknown): void =>
      log.warn('runtime-folders-unwatched', `cannot watch /run for deleted folders: ${inOneLine(error)}`)
    try {
      watch('/run', { persistent: false }, check).on('error', warn)
    } catch (error) {
      warn(error)
    }
  })
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    // The path is missing or read-only.
    return false
  }
}

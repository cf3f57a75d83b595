// Reports the changes of a file or a directory.
import { watch } from 'node:fs'
import { orNull } from './or-null.ts'
import type { Watch } from './reconciler.ts'

/** Stays silent if the path is missing, or the kernel has no watch left. So the caller also needs an interval. */
export function watchPath(path: string, onChange: () => void): Watch {
  const watcher = orNull(() => watch(path, { persistent: false }, onChange).on('error', onChange))
  return { stop: () => watcher?.close() }
}

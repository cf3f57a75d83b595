// Notices that files have changed. It reads none of them, because status.json can have megabytes.
import { watch } from 'node:fs'
import { inOneLine } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import type { Watch } from '../base/reconciler.ts'

/**
 * Reports the changes of files that may be replaced, or may not exist yet. Without inotify, only the regular checks find them.
 * @param paths one that ends in a slash stands for all files of that directory
 */
export function watchFiles(paths: readonly string[], onChange: () => void, log: Log): Watch {
  const watchers = [...new Set(paths.map((path) => path.replace(/[^/]*$/, '')))].flatMap((directory) => {
    const warn = (error: NodeJS.ErrnoException): void => {
      if (error.code !== 'ENOENT') log.warn('names-unwatched', `cannot watch ${directory}: ${inOneLine(error)}`)
    }
    const onEvent = (_: string, name: string | null): void => {
      if (paths.includes(directory) || paths.includes(`${directory}${name}`)) onChange()
    }
    try {
      return watch(directory, { persistent: false }, onEvent).on('error', warn)
    } catch (error) {
      warn(error as Error)
      return []
    }
  })
  return {
    stop() {
      for (const watcher of watchers) watcher.close()
    },
  }
}

// Process 1 of a container inherits the children of every process that dies there. Node waits only for the children that it
// has started, so the others would stay zombies and use up the container's process ids.
import { createRequire } from 'node:module'
import { memoizeLast } from './memoize.ts'

const ANY_CHILD = -1
const WNOHANG = 1

const loadWaitpid = memoizeLast((): ((pid: number, status: null, options: number) => number) => {
  const koffi: typeof import('koffi') = createRequire(import.meta.url)('koffi')
  return koffi.load('libc.so.6').func('int waitpid(int pid, int *status, int options)')
})

/** Removes all zombies. No child that Node has started may run: Node would never learn of its end. */
export function reapOrphans(): void {
  if (process.pid !== 1) return
  const waitpid = loadWaitpid()
  while (waitpid(ANY_CHILD, null, WNOHANG) > 0);
}

// Process 1 of a container inherits the children of every process that dies there. Node waits only for the children that it
// has started, so the others would stay zombies and use up the container's process ids.
import { loadLibc } from './libc.ts'

const ANY_CHILD = -1
const WNOHANG = 1

/** Removes all zombies. No child that Node has started may run: Node would never learn of its end. */
export function reapOrphans(): void {
  if (process.pid !== 1) return
  const { waitpid } = loadLibc()
  while (waitpid(ANY_CHILD, null, WNOHANG) > 0);
}

// Moves the calling thread into another network namespace for a while (setns(2)).
import { closeSync, openSync } from 'node:fs'
import { getSystemErrorName } from 'node:util'
import * as libc from '../../dataplane/io/linux/libc.ts'

const CLONE_NEWNET = 0x40000000

/** Needs CAP_SYS_ADMIN. @throws Error with the errno as its code */
export function withinNamespace<T>(path: string, work: () => T): T {
  return withNamespace('/proc/thread-self/ns/net', (goHome) => {
    // The thread must not leave a namespace that it may not enter again.
    goHome()
    withNamespace(path, (enter) => enter())
    try {
      return work()
    } finally {
      goHome()
    }
  })
}

/** Gives `use` a function that moves this thread into the namespace. */
function withNamespace<T>(path: string, use: (enter: () => void) => T): T {
  const fd = openSync(path, 'r')
  try {
    return use(() => checkedCall('setns', libc.setns(fd, CLONE_NEWNET)))
  } finally {
    closeSync(fd)
  }
}

/** Returns the result of a system call. @throws Error with the errno as its code */
export function checkedCall(call: string, result: number): number {
  if (result >= 0) return result
  const code = getSystemErrorName(result)
  throw Object.assign(new Error(`${call} failed with ${code}`), { code })
}

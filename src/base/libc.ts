// The C library, for the few calls outside the dataplane that Node lacks.
import { createRequire } from 'node:module'
import { memoizeLast } from './memoize.ts'

interface Libc {
  /** Returns 0 or an errno. */
  flock(fd: number, operation: number): number
  /** Returns 0 or an errno. */
  chroot(path: string): number
  waitpid(pid: number, status: null, options: number): number
  /** Gives the kernel the free pages of all threads' arenas. @throws Error with musl, which has no such call */
  trimHeap(): void
}

/** Loads it at the first use: `doctor` must start without koffi to report its absence. */
export const loadLibc = memoizeLast((): Libc => {
  const koffi: typeof import('koffi') = createRequire(import.meta.url)('koffi')
  const libc = koffi.load('libc.so.6')
  const flock = libc.func('int flock(int fd, int operation)')
  return {
    flock: (fd, operation) => (flock(fd, operation) === 0 ? 0 : koffi.errno()),
    chroot: (path) => (libc.func('int chroot(const char *path)')(path) === 0 ? 0 : koffi.errno()),
    waitpid: libc.func('int waitpid(int pid, int *status, int options)'),
    trimHeap: () => void libc.func('int malloc_trim(size_t pad)')(0),
  }
})

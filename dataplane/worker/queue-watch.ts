// What the main thread keeps for a worker with flow queues, so that it survives the worker's thread: the epoll instance,
// and the losses of the sockets. The system calls are loaded here, as in wake-up-fd.ts.

export interface QueueWatch {
  readonly epollFd: number
  /**
   * Datagrams that the full queues of the sockets have lost. The worker learns of a loss only with the next datagram of that
   * socket, which may never come.
   */
  overflowed(): number
  close(): void
}

/** @throws Error when the process has no descriptor left */
export async function openQueueWatch(socketFds: readonly number[]): Promise<QueueWatch> {
  const libc = await import('../io/linux/libc.ts')
  const epollFd = libc.epollCreate()
  if (epollFd < 0) throw new Error(`epoll_create1 failed with errno ${-epollFd}`)
  return {
    epollFd,
    overflowed: () => socketFds.reduce((sum, fd) => sum + Math.max(libc.socketDrops(fd), 0), 0),
    close: () => libc.close(epollFd),
  }
}

// The datagrams that the full receive queue of a socket has lost since it was opened.
import { fstatSync, readFileSync } from 'node:fs'
import { socketDrops } from './libc.ts'

/** The lists of sockets, of which each line ends with the drops (proc_net(5)). Without IPv6 the last one is missing. */
const LISTS = ['udp', 'raw', 'udp6']
const INODE_COLUMN = 9

/** Returns 0 if the kernel does not tell. */
export function socketLosses(fd: number): number {
  const drops = socketDrops(fd)
  return drops >= 0 ? drops : listedLosses(fd)
}

/** For Linux before 4.12, which lacks SO_MEMINFO. */
export function listedLosses(fd: number): number {
  try {
    const inode = String(fstatSync(fd).ino)
    for (const list of LISTS) {
      const lines = readFileSync(`/proc/thread-self/net/${list}`, 'latin1').split('\n')
      const row = lines.map((line) => line.trim().split(/ +/)).find((columns) => columns[INODE_COLUMN] === inode)
      if (row !== undefined) return Number(row.at(-1))
    }
  } catch {
    // A count that cannot be read must not stop the forwarding.
  }
  return 0
}

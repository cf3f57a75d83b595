// IP_RECVERR (ip(7), ipv6(7)) on the sockets that send. Without it a send succeeds although the queue of the interface
// has dropped the datagram; with it the send fails with ENOBUFS. The option has two more effects, which the user of a
// socket must undo: an ICMP error of any peer fails the next call once, and it waits in an error queue that makes
// poll(2) return POLLERR until it is discarded.
import * as libc from './libc.ts'
import { RECVERR, SOL_SOCKET } from './socket-constants.ts'

const SO_ERROR = 4

export class SendErrors {
  readonly #option: (typeof RECVERR)[4 | 6]

  constructor(version: 4 | 6) {
    this.#option = RECVERR[version]
  }

  /** A kernel that refuses the option only leaves drops uncounted. */
  report(fd: number): void {
    libc.setsockopt(fd, this.#option.level, this.#option.name, 1)
  }

  /** Clears the option, which empties the error queue, and then the error that the next call would return. */
  ignore(fd: number): void {
    libc.setsockopt(fd, this.#option.level, this.#option.name, 0)
    libc.getsockopt(fd, SOL_SOCKET, SO_ERROR)
  }

  /** Discards the errors of earlier datagrams. */
  discard(fd: number): void {
    this.ignore(fd)
    this.report(fd)
  }
}

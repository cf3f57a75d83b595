// Counts the events by which the kernel reports changes of links, addresses and routes (rtnetlink(7)).
import * as libc from '../../dataplane/io/linux/libc.ts'
import { NETLINK_ROUTE, openNetlink, readMessages } from './netlink.native.ts'
import { checkedCall } from './network-namespace.native.ts'

/** RTNLGRP_*: links, and the addresses, routes and policy rules of both families. */
const GROUPS = [1, 5, 7, 8, 9, 11, 19]
/** The types from RTM_NEWROUTE on are not about links or addresses. */
const RTM_NEWROUTE = 24

export class ChangeCounts {
  readonly #fd = openNetlink(NETLINK_ROUTE)
  readonly #counts = { links: 0, routes: 0 }

  /** @throws Error with the errno as its code */
  constructor() {
    const groups = GROUPS.reduce((mask, group) => mask | (1 << (group - 1)), 0)
    // `struct sockaddr_nl`
    const result = libc.bind(this.#fd, new Uint8Array(Uint32Array.of(16, 0, groups).buffer))
    if (result < 0) this.close()
    checkedCall('bind', result)
  }

  /** Any event may have changed the routes: when a link or an address goes, the kernel removes its routes without reporting that. */
  read(subject: 'links' | 'routes'): number {
    const count = (isOfLinks: boolean) => {
      if (isOfLinks) this.#counts.links++
      this.#counts.routes++
    }
    for (const { type } of readMessages(this.#fd, () => count(true))) count(type < RTM_NEWROUTE)
    return this.#counts[subject]
  }

  close(): void {
    libc.close(this.#fd)
  }
}

// Reports that another program has deleted a table of nf_tables, as `nft flush ruleset` does. Node cannot wait for a netlink
// socket, so the socket sends a signal, which needs neither a thread nor `nft monitor`.
import * as libc from '../../../dataplane/io/linux/libc.ts'
import type { Watch } from '../../base/reconciler.ts'
import { NETLINK_NETFILTER, openNetlink, readMessages, textAttribute } from '../netlink.native.ts'
import { checkedCall } from '../network-namespace.native.ts'

const NFNLGRP_NFTABLES = 7
const NEW_TABLE = 0x0a00
const DELETE_TABLE = 0x0a02
const NFTA_TABLE_NAME = 1
const NFGENMSG_BYTES = 4
/** Unlike SIGIO, it does not end a process that has stopped listening. */
const SIGNAL = { name: 'SIGURG', number: 23 } as const

/** @throws Error with the errno as its code */
export function watchDeletedTables(onDeleted: () => void): Watch {
  const fd = openNetlink(NETLINK_NETFILTER)
  const onSignal = () => {
    if (hasDeletion(fd)) onDeleted()
  }
  const stop = () => {
    if (!process.listeners(SIGNAL.name).includes(onSignal)) return
    process.off(SIGNAL.name, onSignal)
    libc.close(fd)
  }
  process.on(SIGNAL.name, onSignal)
  try {
    checkedCall('fcntl', libc.signalWhenReadable(fd, SIGNAL.number))
    // `struct sockaddr_nl`
    checkedCall('bind', libc.bind(fd, new Uint8Array(Uint32Array.of(16, 0, 1 << (NFNLGRP_NFTABLES - 1)).buffer)))
  } catch (error) {
    stop()
    throw error
  }
  return { stop }
}

/** Reads all events. A table of ours that is replaced does not count, or two daemons would undo each other's writes in a takeover. */
function hasDeletion(fd: number): boolean {
  const deleted = new Set<string>()
  let hasLostEvents = false
  for (const { type, body } of readMessages(fd, () => (hasLostEvents = true))) {
    if (type !== DELETE_TABLE && type !== NEW_TABLE) continue
    const table = `${body.readUInt8()} ${textAttribute(body.subarray(NFGENMSG_BYTES), NFTA_TABLE_NAME)}`
    if (type === DELETE_TABLE) deleted.add(table)
    else if (table.includes(' flannel')) deleted.delete(table)
  }
  return hasLostEvents || deleted.size > 0
}

// A copy of a table that `nft flush ruleset` leaves alone. Since Linux 5.12, a table with the flag `owner` belongs to the socket
// that has created it: no other socket can change it, and it ends with that socket. nft closes its socket when it exits, so this
// process reads the table back from the kernel, and sends the same messages under another name (linux/netfilter/nf_tables.h).
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { readNftGeneration } from '../../../dataplane/io/linux/nft-generation.ts'
import { orNull } from '../../base/or-null.ts'
import {
  attribute,
  encodeMessage,
  NETLINK_NETFILTER,
  openNetlink,
  sendToKernel,
  textAttribute,
} from '../netlink.native.ts'
import { dump, familyHeader, GET } from './nft-census.native.ts'
import type { TableName } from './nftables.ts'

const BATCH = { begin: 0x10, end: 0x11 } as const
/** `struct nfgenmsg` with NFNL_SUBSYS_NFTABLES. */
const BATCH_HEADER = Uint8Array.of(0, 0, 0, 10)
const NEW = { table: 0x0a00, chain: 0x0a03, rule: 0x0a06, set: 0x0a09, element: 0x0a0c } as const
const DELETE_TABLE = 0x0a02
const NLM_F_CREATE_APPEND = 0xc00
/** The first attribute of each message names the table. */
const TABLE = 1
const TABLE_FLAGS = 2
const OWNER = Uint8Array.of(0, 0, 0, 2)
const HOOK_PRIORITY = 2

/** The attributes that describe an object. The others, such as its handle, are the kernel's own. */
const COPIED = {
  chain: { name: 3, hook: 4, policy: 5, type: 7 },
  set: { name: 2, flags: 3, keyType: 4, keyLength: 5, userData: 13 },
  element: { set: 2, list: 3 },
  rule: { chain: 2, expressions: 4 },
} as const
const SET_ID = 10

export class HeldTable {
  readonly #original: TableName
  readonly #name: string
  readonly #fd = openNetlink(NETLINK_NETFILTER)

  /** @throws Error with the errno as its code */
  constructor(original: TableName, name: string) {
    this.#original = original
    this.#name = name
  }

  /**
   * Replaces the copy in one transaction. Returns false, and changes nothing, if the original is missing or nf_tables has changed
   * while it was read. @throws Error with the errno as its code
   */
  update(): boolean {
    const generation = readNftGeneration()
    // The dumps fail if the original is missing.
    const contents = orNull(() => [...this.#contents()]) ?? []
    if (contents.length === 0 || readNftGeneration() !== generation) return false
    const create = this.#message(NEW.table, { [TABLE_FLAGS]: OWNER })
    const batch = (type: number) => encodeMessage({ type, header: BATCH_HEADER }, 0)
    const replacement = [create, this.#message(DELETE_TABLE, {}, 0), create, ...contents]
    sendToKernel(this.#fd, Buffer.concat([batch(BATCH.begin), ...replacement, batch(BATCH.end)]))
    return true
  }

  close(): void {
    libc.close(this.#fd)
  }

  /** Each object precedes those that refer to it. */
  *#contents(): Generator<Buffer> {
    const { family, name } = this.#original
    const ofTable = { [TABLE]: name }
    // The kernel does not select chains by their table.
    for (const { attributes } of dump(GET.chain, family)) {
      if (textAttribute(attributes, TABLE) !== name) continue
      // The copy runs after the original, whose counters thus stay complete.
      const hook = attribute(attributes, COPIED.chain.hook)
      const priority = hook && attribute(hook, HOOK_PRIORITY)
      priority?.writeInt32BE(priority.readInt32BE() + 1)
      yield this.#copy('chain', attributes)
    }
    let id = 0
    for (const set of dump(GET.set, family, ofTable)) {
      yield this.#copy('set', set.attributes, { [SET_ID]: ++id })
      const ofSet = { ...ofTable, [COPIED.element.set]: textAttribute(set.attributes, COPIED.set.name) }
      for (const { attributes } of dump(GET.element, family, ofSet)) yield this.#copy('element', attributes)
    }
    for (const { attributes } of dump(GET.rule, family, ofTable)) yield this.#copy('rule', attributes)
  }

  #copy(kind: keyof typeof COPIED, attributes: Buffer, more: Record<number, number> = {}): Buffer {
    const entries = Object.values(COPIED[kind]).map((type) => [type, attribute(attributes, type)])
    return this.#message(NEW[kind], { ...Object.fromEntries(entries.filter(([, value]) => value)), ...more })
  }

  #message(type: number, attributes: Record<number, Uint8Array | number>, flags = NLM_F_CREATE_APPEND): Buffer {
    const header = familyHeader(this.#original.family)
    return encodeMessage({ type, header, attributes: { [TABLE]: this.#name, ...attributes } }, flags)
  }
}

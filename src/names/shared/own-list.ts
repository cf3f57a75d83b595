// The claims of this host in the order of their changes, so that a peer reads only those that it lacks.
import { randomBytes } from 'node:crypto'
import { claimAsJson, mayHaveName } from './claim.ts'
import { formatPage, type ListPage, MAX_LIST_BYTES } from './list-messages.ts'
import type { NameTable } from './name-table.ts'

/** Of the JSON before compression. The rest of a message is left for the owners. */
const PAGE_BYTES = 32_000

/** What a page has beside claims. */
export type PageNotes = Pick<ListPage, 'owners' | 'nowMs'>

export class OwnList {
  readonly #table: NameTable
  readonly #host: string
  /** Tells the versions of this process from those of another. */
  readonly #run = randomBytes(6).toString('hex')
  /** By label, the serial number of its last change, the lowest first. */
  readonly #serials = new Map<string, number>()
  #serial = 0
  /** The last change that is forgotten. A peer that has missed it reads the whole list. */
  #forgotten = 0

  constructor(table: NameTable, host: string) {
    this.#table = table
    this.#host = host
    for (const label of table.claimsOf(host).keys()) this.#serials.set(label, ++this.#serial)
    table.onChange(({ host: changed, label, after }) => {
      if (changed !== host) return
      if (after === undefined) this.#forgotten = Math.max(this.#forgotten, this.#serials.get(label)!)
      this.#serials.delete(label)
      if (after !== undefined) this.#serials.set(label, ++this.#serial)
    })
  }

  get serial(): number {
    return this.#serial
  }

  get version(): string {
    return `${this.#run}-${this.#serial}`
  }

  serialOf(label: string): number {
    return this.#serials.get(label) ?? 0
  }

  /** Returns -1 unless the version is one of this list. */
  serialIn(version: string): number {
    const [run, serial] = version.split('-')
    return run === this.#run && Number(serial) <= this.#serial ? Number(serial) : -1
  }

  /**
   * The version of a page that is not the last also says when the peer began to read the whole list. What had ended by then does
   * not concern that peer, so it may be forgotten meanwhile.
   */
  pageAfter(known: string, notes: PageNotes): Buffer {
    const [position, begun] = [this.serialIn(known), Number(known.split('-')[2] ?? 0)]
    const isChange = position >= 0 && this.#forgotten <= Math.max(position, begun)
    const claims: [string, object][] = []
    let [last, bytes] = [isChange ? position : 0, 0]
    for (const [label, serial] of this.#serials) {
      if (serial <= last) continue
      if (bytes > PAGE_BYTES) {
        const version = `${this.#run}-${last}-${isChange ? begun : this.#serial}`
        return formatPage({ version, isChange, hasMore: true }, claims)
      }
      const claim = claimAsJson(this.#table.claimsOf(this.#host).get(label)!)
      claims.push([label, claim])
      bytes += JSON.stringify([label, claim]).length
      last = serial
    }
    return formatPage({ version: this.version, isChange, ...notes }, claims)
  }

  /** For 0.12.0, which would wait for ever for a barred claim to end. If the names do not fit, those of running containers do. */
  wholeList({ owners }: PageNotes): Buffer {
    const claims = [...this.#table.claimsOf(this.#host)]
      .filter(([, claim]) => mayHaveName(claim))
      .sort(([, first], [, second]) => second.addresses.length - first.addresses.length)
      .map(([label, { state, addresses }]): [string, object] => [label, { isHeld: state === 'held', addresses }])
    for (; ; claims.length = Math.floor(claims.length * 0.75)) {
      const data = formatPage({ version: this.version, owners }, claims)
      if (data.length <= MAX_LIST_BYTES) return data
    }
  }
}

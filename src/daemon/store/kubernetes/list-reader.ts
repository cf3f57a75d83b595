// Splits the JSON of a list of the Kubernetes API into its items while it arrives. The server answers a listing from its
// cache in one piece, which has a hundred megabytes in a large cluster.

const QUOTE = 0x22
const BACKSLASH = 0x5c
const OPENING = [0x5b, 0x7b]
const CLOSING = [0x5d, 0x7d]
/** Depth of an item: inside the object of the list, and inside its only array. */
const ITEM_DEPTH = 2

export class ListReader {
  /** The text so far with a `0` in place of each item. */
  envelope = ''
  /** The beginning of an item whose end has not arrived. */
  unfinished = ''
  #depth = 0
  #isInArray = false
  #isInString = false
  #isEscaped = false

  /** Returns the texts of the items that end in this chunk. The JSON parser checks them, and the envelope. */
  push(chunk: string): string[] {
    const items: string[] = []
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      const code = chunk.charCodeAt(at)
      if (this.#isInString) {
        this.#isInString = this.#isEscaped || code !== QUOTE
        this.#isEscaped = !this.#isEscaped && code === BACKSLASH
      } else if (code === QUOTE) {
        this.#isInString = true
      } else if (OPENING.includes(code)) {
        if (this.#depth === ITEM_DEPTH - 1) this.#isInArray = chunk[at] === '['
        if (this.#depth++ !== ITEM_DEPTH || !this.#isInArray) continue
        this.envelope += `${chunk.slice(start, at)}0`
        start = at
      } else if (CLOSING.includes(code) && --this.#depth === ITEM_DEPTH && this.#isInArray) {
        items.push(this.unfinished + chunk.slice(start, at + 1))
        this.unfinished = ''
        start = at + 1
      }
    }
    if (this.#depth > ITEM_DEPTH && this.#isInArray) this.unfinished += chunk.slice(start)
    else this.envelope += chunk.slice(start)
    return items
  }
}

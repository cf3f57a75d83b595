// A first-in, first-out list of objects that hold the link themselves, so that it allocates nothing.

export class Chain<Item extends { next: Item | null }> {
  first: Item | null = null
  length = 0
  #last: Item | null = null

  /** `item` must not be in a chain. */
  push(item: Item): void {
    item.next = null
    if (this.#last === null) this.first = item
    else this.#last.next = item
    this.#last = item
    this.length += 1
  }

  /** Removes the first item, of which there must be one. */
  shift(): Item {
    const item = this.first!
    this.first = item.next
    if (this.first === null) this.#last = null
    this.length -= 1
    return item
  }

  /** Moves the first item to the end. */
  rotate(): void {
    this.push(this.shift())
  }

  /** Removes `item` if it is in this chain, and returns whether it was. The first item takes no search. */
  remove(item: Item): boolean {
    if (item === this.first) {
      this.shift()
      return true
    }
    let previous = this.first
    while (previous !== null && previous.next !== item) previous = previous.next
    if (previous === null) return false
    previous.next = item.next
    if (item === this.#last) this.#last = previous
    this.length -= 1
    return true
  }
}

// The elements of the name service's table, and the commands of nft that bring the kernel from the last ones to these.
import { NAMES_TABLE } from '../../host/firewall/verdict/name-service.ts'
import type { RuleChanges } from '../shared/translations.ts'
import { type Element, elementLists, holdElements, translationElements } from './nft-rules.ts'

const HOLDS = 'holds'

export class TableElements {
  /** The most replicas that the table has room for. It doubles when a name needs more. */
  replicas = 4
  /** By stable address, or under {@link HOLDS}. */
  readonly #wanted = new Map<string, readonly Element[]>()
  /** For each key that has changed, what the kernel has. */
  readonly #written = new Map<string, readonly Element[]>()

  change({ targets, holds }: RuleChanges): void {
    for (const [address, each] of targets) {
      while (each.length > this.replicas) this.replicas *= 2
      this.#set(address, translationElements(address, each))
    }
    this.#set(HOLDS, holdElements(holds))
  }

  all(): Element[] {
    return [...this.#wanted.values()].flat()
  }

  /** Returns the commands for the changes since the last call. */
  takeCommands(): string {
    const before = [...this.#written.values()].flat()
    const after = [...this.#written.keys()].flatMap((key) => this.#wanted.get(key) ?? [])
    this.#written.clear()
    const commands = (verb: 'add' | 'delete', elements: readonly Element[], others: readonly Element[]): string[] => {
      const kept = new Set(others.map(String))
      const lists = elementLists(
        elements.filter((element) => !kept.has(String(element))),
        verb === 'delete',
      )
      return [...lists].map(([set, list]) => `${verb} element inet ${NAMES_TABLE} ${set} ${list}\n`)
    }
    return [...commands('delete', before, after), ...commands('add', after, before)].join('')
  }

  #set(key: string, elements: readonly Element[]): void {
    if (!this.#written.has(key)) this.#written.set(key, this.#wanted.get(key) ?? [])
    if (elements.length > 0) this.#wanted.set(key, elements)
    else this.#wanted.delete(key)
  }
}

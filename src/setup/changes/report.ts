// What `init`, `join` and `leave` tell the operator while they work.
import type { Remedy } from '../../base/remedy.ts'

export interface Report {
  /** One change of the host, as verb and object in the past tense. */
  changed(what: string): void
  warn(sentence: Remedy): void
  /** Neither a change nor a problem. */
  note(sentence: Remedy): void
}

const MAX_NAMED_NODES = 3

/** `a, b, c, …` */
export function firstNodes(names: readonly string[]): string {
  return names.slice(0, MAX_NAMED_NODES).join(', ') + (names.length > MAX_NAMED_NODES ? ', …' : '')
}

// The last generations of a node's forwarding table with their causes, as data and as text.
import { containsAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import type { Terminal } from '../../base/terminal.ts'
import { pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'

export interface History {
  /** The oldest first. */
  readonly generations: readonly Generation[]
  /** Earlier generations of this process that are no longer kept. */
  readonly forgotten: number
}

interface Generation {
  readonly generation: number
  /** ISO 8601. */
  readonly time: string
  /** `first leases`, `persisted leases` or `lease change`. */
  readonly cause: string
  /** Number of peers in the table. */
  readonly peers: number
  readonly changes: readonly PeerChange[]
  /** Further changes that are only counted. */
  readonly moreChanges: number
}

export interface PeerChange {
  readonly kind: 'added' | 'updated' | 'removed'
  readonly subnets: readonly string[]
  readonly publicIp: string
  /** What has changed, or why the peer was removed; may be empty. */
  readonly detail: string
}

/** Keeps the changes of subnets that contain the address, and the generations whose unlisted changes may do so. */
export function historyOfAddress(history: History, address: number | bigint): History {
  const contains = (text: string) => containsAddress(parseIpPrefix(text)!, address)
  const generations = history.generations
    .map((one) => ({ ...one, changes: one.changes.filter(({ subnets }) => subnets.some(contains)) }))
    .filter(({ changes, moreChanges }) => changes.length + moreChanges > 0)
  return { ...history, generations }
}

const SIGNS = { added: '+', updated: '~', removed: '-' } as const

/** One line for each generation, and one below it for each change. */
export function historyText({ generations, forgotten }: History, terminal: Terminal): string {
  const lines = generations.flatMap(({ time, generation, cause, peers, changes, moreChanges }) => [
    paragraph(`generation ${generation}, ${pluralize(peers, 'peer')}: ${cause}`, terminal, `${time}  `),
    ...changes.map(({ kind, subnets, publicIp, detail }) =>
      paragraph(`${subnets.join(' and ')} at ${publicIp}${detail && `: ${detail}`}`, terminal, `  ${SIGNS[kind]} `),
    ),
    moreChanges === 0 ? '' : `  and ${pluralize(moreChanges, 'unlisted change')}\n`,
  ])
  const earlier = forgotten === 0 ? '' : `no longer kept: ${pluralize(forgotten, 'earlier generation')}\n`
  return earlier + (lines.join('') || 'no change is recorded\n')
}

// Reads entries of the kernel's connection tracking with conntrack(8).
import { run } from './command.ts'

/** The ends of the packets of one direction, as they arrive at the kernel. */
export interface ConntrackTuple {
  readonly source: string
  readonly destination: string
  readonly sourcePort: string | null
  readonly destinationPort: string | null
  /** The identifier of a ping. */
  readonly id: string | null
}

export interface ConntrackEntry {
  readonly original: ConntrackTuple
  readonly reply: ConntrackTuple
  readonly hasReply: boolean
}

const TUPLE = /src=(\S+) dst=(\S+) (?:sport=(\d+) dport=(\d+)|type=\d+ code=\d+ id=(\d+))/g

/**
 * @param enter the words that run a program in the namespace of the node
 * @param filter options of `conntrack -L`
 * @throws FlanneletteError
 */
export async function listConntrack(enter: readonly string[], filter: readonly string[]): Promise<ConntrackEntry[]> {
  return parseConntrack(await run([...enter, 'conntrack', '-L', ...filter]))
}

export function parseConntrack(listing: string): ConntrackEntry[] {
  return listing.split('\n').flatMap((line) => {
    const [original, reply] = [...line.matchAll(TUPLE)].map(tupleOf)
    return original && reply ? [{ original, reply, hasReply: !line.includes('[UNREPLIED]') }] : []
  })
}

function tupleOf([, source, destination, sourcePort, destinationPort, id]: RegExpMatchArray): ConntrackTuple {
  return {
    source: source!,
    destination: destination!,
    sourcePort: sourcePort ?? null,
    destinationPort: destinationPort ?? null,
    id: id ?? null,
  }
}

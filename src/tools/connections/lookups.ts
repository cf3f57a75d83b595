// The names for which clients have got no address. A resolver also tries a name with each of its search domains, and asks for
// both IP families. So a lookup has failed only if no query with the same first label succeeds at about the same time.
import { elapsedMs, isForSharedName, type Observation } from './observation.ts'
import { RecentMap } from './recent-map.ts'

const SAME_LOOKUP_MS = 1000
/** The resolver's next query may still succeed. */
const SETTLE_MS = 500
const MAX_CLIENTS = 1000
const MAX_LABELS = 100

/** The responses for the names with one first label. */
interface Lookup {
  found?: Observation
  missing?: { readonly name: string; readonly response: Observation; readonly sinceMs: number | null } | undefined
}

function areClose(first: Observation | undefined, second: Observation): boolean {
  return first !== undefined && (elapsedMs(first, second) ?? 0) <= SAME_LOOKUP_MS
}

export class Lookups {
  readonly #byClient = new RecentMap<string, RecentMap<string, Lookup>>(MAX_CLIENTS)

  add(response: Observation): void {
    const { message, destination, timeMs } = response
    if (message.kind !== 'dns' || message.name === undefined || message.hasAddress === undefined) return
    const { name, hasAddress } = message
    const label = name.split('.')[0]!
    const lookups = this.#byClient.get(destination.host) ?? new RecentMap<string, Lookup>(MAX_LABELS)
    const lookup = lookups.get(label) ?? {}
    this.#byClient.set(destination.host, lookups.set(label, lookup))
    const earlier = areClose(lookup.missing?.response, response) ? lookup.missing : undefined
    if (hasAddress) {
      lookup.found = response
      if (earlier !== undefined) lookup.missing = undefined
    } else if (!areClose(lookup.found, response) && !(earlier && name.startsWith(`${earlier.name}.`))) {
      // The name without a search domain is the one that the program has asked for.
      lookup.missing = { name, response, sinceMs: earlier?.sinceMs ?? timeMs }
    }
  }

  /** Returns the names that the sender of this query has missed at its server, the latest first. */
  missingFor(query: Observation, nowMs: number | null): string[] {
    const all = [...(this.#byClient.get(query.source.host)?.values() ?? [])].flatMap(({ missing }) => missing ?? [])
    return all
      .filter(({ sinceMs }) => sinceMs === null || nowMs! - sinceMs >= SETTLE_MS)
      .filter(({ response }) => response.source.host === query.destination.host)
      .filter(({ response }) => isForSharedName(response) === isForSharedName(query))
      .map(({ name }) => name)
      .reverse()
  }
}

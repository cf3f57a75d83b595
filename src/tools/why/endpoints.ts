// The endpoints of a Service in the sentences of an answer.
import { namedFew } from '../../base/text.ts'

/** Most endpoints that a sentence names; the JSON has all. */
const MAX_NAMED = 8

export function listEndpoints(endpoints: readonly string[]): string {
  return namedFew(endpoints, MAX_NAMED)
}

// The endpoints of a Service in the sentences of an answer.

/** Most endpoints that a sentence names; the JSON has all. */
const MAX_NAMED = 8

export function listEndpoints(endpoints: readonly string[]): string {
  const more = endpoints.length > MAX_NAMED ? ` and ${endpoints.length - MAX_NAMED} more` : ''
  return endpoints.slice(0, MAX_NAMED).join(', ') + more
}

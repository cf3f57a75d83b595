// The endpoints of a Service in the sentences of an answer.
import { familyOf } from '../../base/ip-family.ts'

/** Returns `10.0.0.1:80`, `[fd00::1]:80`, or the address alone. */
export function endpointText(address: string, port: number | undefined): string {
  if (port === undefined) return address
  return familyOf(address) === 'ipv6' ? `[${address}]:${port}` : `${address}:${port}`
}

/** Most endpoints that a sentence names; the JSON has all. */
const MAX_NAMED = 8

export function listEndpoints(endpoints: readonly string[]): string {
  const more = endpoints.length > MAX_NAMED ? ` and ${endpoints.length - MAX_NAMED} more` : ''
  return endpoints.slice(0, MAX_NAMED).join(', ') + more
}

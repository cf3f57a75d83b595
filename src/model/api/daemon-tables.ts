// The forwarding tables of a daemon on its local socket: those in force with the settings of their engines (GET /engines),
// and the changes that led to them (GET /history).
import { text } from 'node:stream/consumers'
import { formatIpv6, parseIpv6 } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { getFromSocket, localSocketError } from '../../base/local-socket.ts'
import type { EngineState } from './engine-state.ts'
import type { History } from './history.ts'

const RESPONSE_TIMEOUT_MS = 5000

/** IPv6 addresses become text: they do not fit a JSON number. */
export function enginesToJson(engines: readonly EngineState[]): string {
  return JSON.stringify(engines, (_, value) => (typeof value === 'bigint' ? formatIpv6(value) : value))
}

/**
 * Returns one state for each tunnel of the userspace dataplane, IPv4 first; none for another dataplane.
 * @throws FlanneletteError `daemon-unreachable`, `not-permitted`
 */
export async function askEngines(socketPath: string): Promise<EngineState[]> {
  const json = await askJson(socketPath, '/engines')
  return JSON.parse(json, (_, value) => (typeof value === 'string' ? (parseIpv6(value) ?? value) : value))
}

/** @throws FlanneletteError `daemon-unreachable`, `not-permitted` */
export async function askHistory(socketPath: string): Promise<History> {
  return JSON.parse(await askJson(socketPath, '/history'))
}

async function askJson(socketPath: string, path: string): Promise<string> {
  try {
    const response = await getFromSocket(socketPath, path, RESPONSE_TIMEOUT_MS)
    const body = await text(response)
    if (response.statusCode === 200) return body
  } catch (cause) {
    throw localSocketError(socketPath, cause)
  }
  const remedy = 'Restart the daemon with this version of flannelette.'
  throw new FlanneletteError('daemon-unreachable', `the daemon at ${socketPath} does not serve ${path}`, { remedy })
}

// The forwarding tables of a daemon on its local socket: those in force with the settings of their engines (GET /engines),
// and the changes that led to them (GET /history).
import { get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { formatIpv6, parseIpv6 } from '../../dataplane/index.ts'
import { FlanneletteError } from '../base/errors.ts'
import type { History } from './history.ts'
import type { EngineState } from './simulate.ts'

const ANSWER_LIMIT_MS = 5000

/** IPv6 addresses become text: they do not fit a JSON number. */
export function enginesToJson(engines: readonly EngineState[]): string {
  return JSON.stringify(engines, (_, value) => (typeof value === 'bigint' ? formatIpv6(value) : value))
}

/**
 * Returns one state for each tunnel of the userspace dataplane, IPv4 first; none for another dataplane.
 * @throws FlanneletteError `daemon-unreachable`, `not-permitted`
 */
export async function askEngines(socketPath: string): Promise<EngineState[]> {
  const json = await ask(socketPath, '/engines')
  return JSON.parse(json, (_, value) => (typeof value === 'string' ? (parseIpv6(value) ?? value) : value))
}

/** @throws FlanneletteError `daemon-unreachable`, `not-permitted` */
export async function askHistory(socketPath: string): Promise<History> {
  return JSON.parse(await ask(socketPath, '/history'))
}

async function ask(socketPath: string, path: string): Promise<string> {
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const call = get({ socketPath, path, timeout: ANSWER_LIMIT_MS }, resolve)
      call.on('timeout', () => call.destroy(new Error('no answer in time')))
      call.on('error', reject)
    })
    const body = await text(response)
    if (response.statusCode === 200) return body
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'EACCES') {
      const remedy = 'run the command as root'
      throw new FlanneletteError('not-permitted', `permission denied for the socket ${socketPath}`, { remedy })
    }
    const remedy = 'check it with flannelette status'
    throw new FlanneletteError('daemon-unreachable', `no daemon answers at ${socketPath}`, { remedy, cause })
  }
  const remedy = 'restart it with this version of flannelette'
  throw new FlanneletteError('daemon-unreachable', `the daemon at ${socketPath} does not serve ${path}`, { remedy })
}

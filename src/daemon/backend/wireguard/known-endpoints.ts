// `endpoints-DEVICE.json` in the state directory: where the peers behind NAT were last heard from. A reboot empties the device,
// and an idle peer does not notice that until it renews its session, up to two minutes later. Its keepalives hold its NAT's
// mapping open meanwhile, so this node reaches it at the remembered endpoint at once.
import { isDeepStrictEqual } from 'node:util'
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { readOwnFileIfPresent } from '../../../base/own-file.ts'
import { endpointsFile } from '../../../model/state/file-names.ts'

const VERSION = 1
const ENDPOINT = /^(\d+(\.\d+){3}|\[[\da-f:.]+\]):\d{1,5}$/

export interface KnownEndpoint {
  /** The endpoint in the peer's lease at that time. */
  readonly leased: string | null
  readonly heardFrom: string
}

/** By public key. */
export type KnownEndpoints = ReadonlyMap<string, KnownEndpoint>

/** A file that cannot be used costs only time, so no method throws. */
export class EndpointsFile {
  readonly #path: string
  readonly #log: Log
  #stored: KnownEndpoints = new Map()

  constructor(stateDirectory: string, device: string, log: Log) {
    this.#path = `${stateDirectory}/${endpointsFile(device)}`
    this.#log = log
  }

  read(): KnownEndpoints {
    try {
      const content = readOwnFileIfPresent(this.#path)
      if (content !== null) this.#stored = parseEndpoints(content)
    } catch (error) {
      this.#log.warn('endpoints-unusable', `cannot read ${this.#path}: ${inOneLine(error)}`)
    }
    return this.#stored
  }

  /** Writes only a change, and does not repeat a write that has failed. */
  write(endpoints: KnownEndpoints): void {
    if (isDeepStrictEqual(endpoints, this.#stored)) return
    this.#stored = endpoints
    const Peers = [...endpoints].map(([PublicKey, { leased, heardFrom }]) => ({
      PublicKey,
      Leased: leased,
      HeardFrom: heardFrom,
    }))
    try {
      writeFileAtomically(this.#path, `${JSON.stringify({ Version: VERSION, Peers })}\n`, {
        mode: 0o600,
        durable: true,
      })
    } catch (error) {
      this.#log.warn('endpoints-unusable', `cannot write ${this.#path}: ${inOneLine(error)}`)
    }
  }
}

function parseEndpoints(content: string): KnownEndpoints {
  const { Version, Peers } = JSON.parse(content)
  if (Version !== VERSION) throw new Error(`its version is not ${VERSION}`)
  const endpoints = new Map<string, KnownEndpoint>()
  for (const { PublicKey, Leased, HeardFrom } of Peers) {
    if (typeof HeardFrom === 'string' && ENDPOINT.test(HeardFrom))
      endpoints.set(PublicKey, { leased: Leased, heardFrom: HeardFrom })
  }
  return endpoints
}

// Pings between members of a lab: one pair, or every ordered pair as a matrix.

import { checkCount } from '../../base/check-count.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { mapConcurrently } from '../../base/serial-queue.ts'
import { type EchoOptions, echoHeaderBytes } from '../../host/echo.ts'
import { echoFrom } from './member-echo.ts'

/** A member of a lab with its namespace, and the address at which other members reach it. */
export interface Endpoint {
  readonly name: string
  readonly namespace: string
  readonly address: string
}

export interface PingOptions {
  /** Default: `ipv4`. */
  readonly family?: IpFamily
  /** Echo requests per pair, 1 to 10,000; default 1. */
  readonly count?: number
  /** Payload bytes, 0 to 65,507; default 56, as ping's own. */
  readonly sizeBytes?: number | undefined
  /** Sets DF: no router may fragment. */
  readonly dontFragment?: boolean
  /** Milliseconds to wait for a response, at least 1; default 4000. */
  readonly waitMs?: number
}

export interface PingResult {
  readonly from: string
  readonly to: string
  readonly sent: number
  readonly received: number
  /** Average round trip in milliseconds, `null` without a response. */
  readonly averageMs: number | null
}

const RESPONSE_MS = 4000
const INTERVAL_MS = 50
const MAX_PINGS = 10_000
/** Bytes of an IPv4 packet without the headers of IPv4 (20 bytes) and ICMP (8). */
const MAX_PAYLOAD_BYTES = 65_507
/** Number of pairs that are pinged at the same time. */
const PARALLEL = 8

/** @throws FlanneletteError `usage` for a count or size out of range, `host-command` when ping does not run */
export async function ping(from: Endpoint, to: Endpoint, options: PingOptions = {}): Promise<PingResult> {
  const count = options.count ?? 1
  checkCount('--count', count, 1, MAX_PINGS)
  if (options.sizeBytes !== undefined) checkCount('--size', options.sizeBytes, 0, MAX_PAYLOAD_BYTES)
  const { sizeBytes, dontFragment } = options
  const echoOptions: EchoOptions = {
    count,
    waitMs: options.waitMs ?? RESPONSE_MS,
    intervalMs: INTERVAL_MS,
    ...(sizeBytes === undefined ? {} : { packetBytes: sizeBytes + echoHeaderBytes(to.address) }),
    ...(dontFragment === true ? { dontFragment } : {}),
  }
  const { sent, received, averageMs, refusal } = await echoFrom(from.namespace, to.address, echoOptions)
  if (sent === 0) throw new FlanneletteError('host-command', `${from.name} cannot ping ${to.address}: ${refusal}`)
  return { from: from.name, to: to.name, sent, received, averageMs }
}

/** Pings every ordered pair of different members, in the order of the list. */
export async function pingAll(members: readonly Endpoint[], options: PingOptions = {}): Promise<PingResult[]> {
  const pairs = members.flatMap((from) => members.filter((to) => to !== from).map((to) => ({ from, to })))
  return mapConcurrently(pairs, PARALLEL, ({ from, to }) => ping(from, to, options))
}

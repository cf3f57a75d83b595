// What the two machines say to each other. The client begins with `greeting()`, and gets a challenge. Each of its further lines
// is a `BenchRequest` as JSON, `begin` first. Each response is `{"value":…}` or `{"error":…}`.
//
// A request holds only numbers and names from the server's tables. The addresses of the tunnels are those of the connection.

import { createHmac, randomInt, timingSafeEqual } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Remedy } from '../../base/remedy.ts'
import { packageVersion } from '../../base/version.ts'
import type { ListenAddress } from '../../config/options.ts'
import type { ResponderKind } from '../../learn/lab/responders.ts'
import type { BenchLink, BenchMachine } from '../result.ts'

export const CONTROL_PORT = 5300
export const TUNNEL_PORTS = { kernel: 5299, ours: 5300 } as const

export type BenchServer = ListenAddress

export type TunnelKind = keyof typeof TUNNEL_PORTS
export type PathKind = TunnelKind | 'bare'

export type BenchRequest =
  | { readonly verb: 'begin'; readonly proof: string; readonly roundSeconds: number }
  | { readonly verb: 'build'; readonly path: TunnelKind; readonly linkMtuBytes: number }
  | { readonly verb: 'start' | 'stop'; readonly path: PathKind; readonly responder: ResponderKind }
  | { readonly verb: 'echo'; readonly path: TunnelKind }
  | { readonly verb: 'describe' | 'busy' | 'cpu' | 'end-echo' }

/** The response to `describe`. */
export interface MachineFacts {
  readonly machine: BenchMachine
  readonly link: BenchLink
  readonly hasVxlan: boolean
  /** Each with the rule that opens it. */
  readonly closedPorts: readonly Remedy[]
}

export interface ControlEnds {
  readonly role: 'client' | 'server'
  readonly local: string
  readonly peer: string
}

/** Lacks the characters that are easily confused. Three groups of four make 59 bits. */
const SECRET_ALPHABET = 'abcdefghjkmnpqrstuvwxyz23456789'

export function greeting(): string {
  return `tunnels ${packageVersion()}`
}

/** Returns an address of a socket as its packets have it: a listener for both families maps IPv4 into IPv6. */
function unmapped(address = ''): string {
  return address.replace(/^::ffff:/, '')
}

export function controlEnds(socket: Socket, role: ControlEnds['role']): ControlEnds {
  return { role, local: unmapped(socket.localAddress), peer: unmapped(socket.remoteAddress) }
}

/** A flood may keep the heartbeat off a slow link for a round, and TCP's back-off for as long again. */
export function silenceLimitMs(roundSeconds: number): number {
  return (13 + 2 * roundSeconds) * 1000
}

export function newBenchSecret(): string {
  const group = () => Array.from({ length: 4 }, () => SECRET_ALPHABET[randomInt(SECRET_ALPHABET.length)]).join('')
  return [group(), group(), group()].join('-')
}

/** The secret itself does not cross the network. Case and hyphens do not count, because people type it. */
export function proofOfSecret(secret: string, challenge: string): string {
  return createHmac('sha256', secret.toLowerCase().replace(/[-\s]/g, '')).update(challenge).digest('hex')
}

export function isProofOfSecret(proof: unknown, secret: string, challenge: string): boolean {
  const expected = Buffer.from(proofOfSecret(secret, challenge))
  const given = Buffer.from(typeof proof === 'string' ? proof : '')
  return given.length === expected.length && timingSafeEqual(given, expected)
}

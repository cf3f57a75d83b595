// What an ICMP error means for a probe (RFC 792, RFC 4443 §3), with the words that operators know from ping(8).
import { constants } from 'node:os'
import type { ProbeOutcome } from './probe.ts'
import type { SocketError } from './socket-messages.native.ts'

type Meaning = readonly [kind: 'unrouted' | 'no-host' | 'rejected', text: string]

/** By the code of "destination unreachable". */
const UNREACHABLE_IPV4: Readonly<Record<number, Meaning>> = {
  0: ['unrouted', 'Destination Net Unreachable'],
  1: ['no-host', 'Destination Host Unreachable'],
  2: ['rejected', 'Destination Protocol Unreachable'],
  3: ['rejected', 'Destination Port Unreachable'],
  9: ['rejected', 'Destination Net Prohibited'],
  10: ['rejected', 'Destination Host Prohibited'],
  13: ['rejected', 'Packet filtered'],
}
const UNREACHABLE_IPV6: Readonly<Record<number, Meaning>> = {
  0: ['unrouted', 'Destination unreachable: No route'],
  1: ['rejected', 'Destination unreachable: Administratively prohibited'],
  2: ['rejected', 'Destination unreachable: Beyond scope of source address'],
  3: ['no-host', 'Destination unreachable: Address unreachable'],
  4: ['rejected', 'Destination unreachable: Port unreachable'],
}
const IPV4 = { types: { unreachable: 3, expired: 11 }, unreachable: UNREACHABLE_IPV4, expired: 'Time to live exceeded' }
const IPV6 = {
  types: { unreachable: 1, expired: 3 },
  unreachable: UNREACHABLE_IPV6,
  expired: 'Time exceeded: Hop limit',
}

/** Returns `null` for a message that does not end the probe, such as a redirect. */
export function outcomeOfError({ errno, by, type, code, mtuBytes }: SocketError): ProbeOutcome | null {
  if (errno === constants.errno.EMSGSIZE) return { kind: 'too-big', limitBytes: mtuBytes, by }
  if (by === null) return null
  const { types, unreachable, expired } = typeof by === 'number' ? IPV4 : IPV6
  if (type === types.expired) {
    return { kind: 'unrouted', by, errno, text: code === 0 ? expired : 'Frag reassembly time exceeded' }
  }
  if (type !== types.unreachable) return null
  const [kind, text] = unreachable[code] ?? ['rejected', `Destination unreachable, code ${code}`]
  return { kind, by, errno, text }
}

// Sends one question for a list to the name server of a peer.
import { setTimeout as pause } from 'node:timers/promises'
import { type DecodedPacket, decode } from 'dns-packet'
import { orNull } from '../../base/or-null.ts'
import { CODES, headerOf } from '../dns-message.ts'
import { exchangeOverTcp, exchangeOverUdp } from '../dns-transport.ts'
import { listQuery, listResponseIn } from './list-messages.ts'
import type { AskPeer } from './peer-link.ts'

/** When a question is sent. */
const SEND_AT_MS = [0, 400, 1000, 2000]

/** @param source the address of this host's name server. A direct route would otherwise use one that the peer's firewall does not know. */
export function askingFrom(source: string): AskPeer {
  return async (address, question, signal) => {
    const query = listQuery(question)
    const sendAfter = async (delayMs: number): Promise<Buffer | null> => {
      if (delayMs > 0) await pause(delayMs, null, { signal, ref: false })
      return exchangeOverUdp(query, address, signal, source)
    }
    let response = decoded(await Promise.race(SEND_AT_MS.map(sendAfter)).catch(() => null))
    if (response?.flag_tc) response = decoded(await exchangeOverTcp(query, address, signal, source))
    return response === null || response.flag_tc ? null : listResponseIn(response.answers ?? [])
  }
}

/** Another DNS server may have the port while the peer's name service is stopped, and its response lacks authority. */
function decoded(response: Buffer | null): DecodedPacket | null {
  const packet = response !== null && headerOf(response).code === CODES.ok ? orNull(() => decode(response)) : null
  return packet?.flag_aa ? packet : null
}

// What pods send and answer: ICMP echo, UDP echo (RFC 862), and a TCP handshake with at most one data segment. Nothing is
// retransmitted, so that every loss stays visible.

import { icmpv4, tcp } from '../../../dataplane/index.ts'
import { DEFAULT_SIMULATED_PORTS } from '../../tools/web/question-port.ts'
import { headerBytesOf } from '../../tools/why/packet.ts'
import type { PodMessage } from './pod-packets.ts'
import type { Send } from './scenario.ts'

const FIRST_CLIENT_PORT = 40_000
const CLIENT_PORTS = 20_000
const ECHO_IDENTIFIER = 1
const CLIENT_SEQUENCE = 1000
const SERVER_SEQUENCE = 5000

/** The exchanges of one `send` action, with the programs at both ends. */
export class Exchanges {
  readonly #send: Send
  readonly #payloadBytes: number
  readonly #isSingle: boolean
  /** Client ports, or ICMP identifiers with their sequence numbers. */
  readonly #completed = new Set<number>()
  readonly #connected = new Set<number>()

  /** @param isSingle true if an exchange is one packet and its response, so that TCP sends data without a handshake */
  constructor(send: Send, isSingle: boolean) {
    this.#isSingle = isSingle
    this.#send = send
    this.#payloadBytes = Math.max(0, send.sizeBytes - headerBytesOf({ family: 'ipv4', protocol: send.protocol }))
  }

  get completed(): number {
    return this.#completed.size
  }

  open(source: number, destination: number, serial: number): PodMessage {
    const { protocol } = this.#send
    const shared = { source, destination, payloadBytes: this.#payloadBytes }
    const number = serial % CLIENT_PORTS
    if (protocol === 'icmp') {
      return { ...shared, protocol, type: icmpv4.TYPE_ECHO_REQUEST, code: 0, rest: (ECHO_IDENTIFIER << 16) | number }
    }
    const sourcePort = FIRST_CLIENT_PORT + number
    const { destinationPort = DEFAULT_SIMULATED_PORTS[protocol] } = this.#send
    if (protocol === 'udp') return { ...shared, protocol, sourcePort, destinationPort }
    const syn = { flags: tcp.FLAG_SYN, sequence: CLIENT_SEQUENCE, acknowledgment: 0, payloadBytes: 0 }
    const data = { flags: tcp.FLAG_ACK | tcp.FLAG_PSH, sequence: CLIENT_SEQUENCE, acknowledgment: SERVER_SEQUENCE }
    const segment = this.#isSingle && this.#payloadBytes > 0 ? data : syn
    return { ...shared, ...segment, protocol, sourcePort, destinationPort }
  }

  atServer(message: PodMessage): PodMessage[] {
    const back = reversed(message)
    if (back.protocol === 'icmp') return [{ ...back, type: icmpv4.TYPE_ECHO_REPLY }]
    if (back.protocol === 'udp') return [back]
    if (back.flags === tcp.FLAG_SYN) return [{ ...back, flags: tcp.FLAG_SYN | tcp.FLAG_ACK, sequence: SERVER_SEQUENCE }]
    if (back.payloadBytes > 0) return [{ ...back, flags: tcp.FLAG_ACK, payloadBytes: 0 }]
    if (this.#payloadBytes === 0) this.#completed.add(back.destinationPort)
    return []
  }

  atClient(message: PodMessage): PodMessage[] {
    const back = reversed(message)
    if (back.protocol !== 'tcp' || back.flags === tcp.FLAG_ACK || this.#isSingle) {
      this.#completed.add(back.protocol === 'icmp' ? back.rest : back.sourcePort)
      return []
    }
    const ack = { ...back, flags: tcp.FLAG_ACK }
    if (this.#payloadBytes === 0 || this.#connected.has(back.sourcePort)) return [ack]
    this.#connected.add(back.sourcePort)
    return [ack, { ...back, flags: tcp.FLAG_ACK | tcp.FLAG_PSH, payloadBytes: this.#payloadBytes }]
  }
}

/** Swaps addresses and ports; a TCP segment acknowledges the given one. */
function reversed(message: PodMessage): PodMessage {
  const addresses = { source: message.destination, destination: message.source }
  if (message.protocol === 'icmp') return { ...message, ...addresses }
  const ends = { ...addresses, sourcePort: message.destinationPort, destinationPort: message.sourcePort }
  if (message.protocol === 'udp') return { ...message, ...ends }
  const length = message.payloadBytes + (message.flags & tcp.FLAG_SYN ? 1 : 0)
  return { ...message, ...ends, sequence: message.acknowledgment, acknowledgment: message.sequence + length }
}

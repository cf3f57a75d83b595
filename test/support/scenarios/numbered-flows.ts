// UDP flows with sequence numbers from one daemon's host to another, and the order in which they arrive.
import { setTimeout as pause } from 'node:timers/promises'
import { udpPacket, viewOf } from '../engine/packets.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'

export const FLOWS = 64
const FIRST_PORT = 6000
const PORT = 5000
/** Flow, sequence number, and its complement, with which the checksum stays the same. */
const PAYLOAD_BYTES = 12
const PAYLOAD_AT = 28

export interface FlowEnd {
  readonly namespace: string
  readonly address: string
}

export class NumberedFlows {
  /** Datagrams of all flows that have arrived. */
  received = 0
  /** Datagrams that arrived after a later one of their flow. */
  overtaken = 0
  readonly #sender: NamespaceSocket
  readonly #answerer: NamespaceSocket
  readonly #receiver: NamespaceSocket
  readonly #packets: readonly Uint8Array[]
  readonly #answers: readonly Uint8Array[]
  readonly #highest = new Int32Array(FLOWS)
  #sequence = 0

  /** Call inside a test. */
  constructor(from: FlowEnd, to: FlowEnd) {
    this.#sender = NamespaceSocket.ipv4(from.namespace, to.address)
    this.#answerer = NamespaceSocket.ipv4(to.namespace, from.address)
    this.#receiver = NamespaceSocket.udp(to.namespace, { from: [to.address, PORT] })
    const ports = Array.from({ length: FLOWS }, (_, flow) => FIRST_PORT + flow)
    this.#packets = ports.map((sourcePort, flow) => {
      const payload = new Uint8Array(PAYLOAD_BYTES)
      viewOf(payload).setInt32(0, flow)
      viewOf(payload).setInt32(8, ~0)
      return udpPacket({ source: from.address, destination: to.address, sourcePort, destinationPort: PORT, payload })
    })
    this.#answers = ports.map((destinationPort) =>
      udpPacket({ source: to.address, destination: from.address, sourcePort: PORT, destinationPort }),
    )
  }

  /** Sends that many datagrams of each flow as fast as the kernel takes them, and reads what has arrived. */
  send(rounds: number): void {
    for (let round = 0; round < rounds; round++) {
      this.#sequence += 1
      for (const packet of this.#packets) {
        viewOf(packet).setInt32(PAYLOAD_AT + 4, this.#sequence)
        viewOf(packet).setInt32(PAYLOAD_AT + 8, ~this.#sequence)
        this.#sender.writeNow(packet)
      }
      this.#read()
    }
  }

  /** Sends a datagram of each flow in the other direction. */
  answer(): void {
    for (const packet of this.#answers) this.#answerer.writeNow(packet)
  }

  /** Keeps all flows and their answers going until `work` is done. */
  async during<T>(work: Promise<T>): Promise<T> {
    const ended = work.then(() => true)
    do {
      this.answer()
      this.send(4)
    } while (!(await Promise.race([ended, pause(2, false)])))
    return work
  }

  /** Resolves when every flow has delivered a datagram that was sent after the call. */
  async settle(): Promise<void> {
    const sequence = this.#sequence
    for (let tries = 0; this.#highest.some((highest) => highest <= sequence); tries++) {
      if (tries === 2000) throw new Error('a flow delivers no datagram')
      this.send(1)
      await pause(10)
    }
  }

  #read(): void {
    for (let datagram = this.#receiver.read(); datagram !== null; datagram = this.#receiver.read()) {
      const flow = viewOf(datagram).getInt32(0)
      const sequence = viewOf(datagram).getInt32(4)
      this.received += 1
      if (sequence <= this.#highest[flow]!) this.overtaken += 1
      else this.#highest[flow] = sequence
    }
  }
}

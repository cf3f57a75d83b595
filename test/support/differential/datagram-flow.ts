// One flow of numbered UDP datagrams or pings from one pod to the other, and what arrives of it.
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { POD } from './addresses.ts'
import type { Network } from './network.ts'
import { emptyOutcome, type Outcome } from './outcome.ts'

const ECHO_REQUEST = { ip: 8, ip6: 128 }
/** Each datagram has room for an ICMP header, then its number, then bytes that depend on the number. */
const NUMBER_AT = 8
const CONTENT_AT = 12
const CONTENTS = 4096
const NOISE = randomBytes(2 * CONTENTS)
const PING_BYTES = 64
const POLL_MS = 20
/** After so many markers without an arrival the path counts as dead. */
const MAX_MARKERS = 1000
/** Polls without an arrival after which the packets that a marker has overtaken count as lost. */
const QUIET_POLLS = 10

export class DatagramFlow {
  readonly outcome: Outcome
  readonly #sender: NamespaceSocket
  readonly #receiver: NamespaceSocket
  readonly #icmpType: number
  /** By their numbers. A marker is not counted; it shows that the packets before it have had their time. */
  readonly #sent: { readonly bytes: number; readonly isMarker: boolean; hasArrived: boolean }[] = []
  #highest = -1
  #previous = -1
  #isDead = false

  private constructor(unit: Outcome['unit'], sender: NamespaceSocket, receiver: NamespaceSocket, icmpType = 0) {
    this.outcome = emptyOutcome(unit)
    this.#sender = sender
    this.#receiver = receiver
    this.#icmpType = icmpType
  }

  static udp(network: Network, from = network.client, to = network.server): DatagramFlow {
    const name = [network.family.overlay(to.number, POD), network.unusedPort()] as const
    const receiver = NamespaceSocket.udp(to.pod, { from: name })
    return new DatagramFlow('datagrams', NamespaceSocket.udp(from.pod, { to: name }), receiver)
  }

  static pings({ client, target, family }: Network): DatagramFlow {
    const socket = NamespaceSocket.echo(client.pod, target)
    return new DatagramFlow('pings', socket, socket, ECHO_REQUEST[family.name])
  }

  send(bytes = PING_BYTES): void {
    this.outcome.sent += 1
    this.#write(bytes, false)
  }

  /** Waits until a marker arrives, and returns whether one did. */
  async probe(): Promise<boolean> {
    const marker = this.#sent.length
    await this.#sendMarkersUntil(() => this.#highest >= marker)
    return !this.#isDead
  }

  /** Waits until at most so many packets follow the last one that has arrived. */
  async limitInFlight(packets: number): Promise<void> {
    const wanted = this.#sent.length - 1 - packets
    await this.#sendMarkersUntil(() => this.#highest >= wanted)
  }

  /** Waits until each packet has arrived or is lost. */
  async finish(): Promise<Outcome> {
    const { outcome } = this
    await this.limitInFlight(0)
    let quietPolls = 0
    while (outcome.delivered < outcome.sent && quietPolls < QUIET_POLLS && !this.#isDead) {
      const before = outcome.delivered
      await this.probe()
      quietPolls = outcome.delivered === before ? quietPolls + 1 : 0
    }
    return outcome
  }

  async #sendMarkersUntil(isDone: () => boolean): Promise<void> {
    this.#read()
    for (let markers = 0; !isDone() && !this.#isDead; markers++) {
      this.#write(PING_BYTES, true)
      await pause(POLL_MS)
      this.#read()
      this.#isDead = markers === MAX_MARKERS
    }
  }

  /** A packet that the pod's kernel refuses, as after an ICMP error, is lost. */
  #write(bytes: number, isMarker: boolean): void {
    const number = this.#sent.length
    const datagram = Buffer.alloc(bytes)
    datagram.writeUint8(this.#icmpType)
    datagram.writeUint32BE(number, NUMBER_AT)
    datagram.set(contentOf(number, bytes), CONTENT_AT)
    this.#sent.push({ bytes, isMarker, hasArrived: false })
    this.#sender.writeNow(datagram)
  }

  #read(): void {
    for (let bytes = this.#receiver.read(); bytes !== null; bytes = this.#receiver.read())
      this.#count(Buffer.from(bytes.buffer))
  }

  #count(datagram: Buffer): void {
    const { outcome } = this
    const number = datagram.length < CONTENT_AT ? -1 : datagram.readUint32BE(NUMBER_AT)
    const sent = this.#sent[number]
    if (sent === undefined || !contentOf(number, sent.bytes).equals(datagram.subarray(CONTENT_AT))) {
      outcome.damaged += 1
      return
    }
    this.#highest = Math.max(this.#highest, number)
    if (sent.isMarker) return
    if (sent.hasArrived) outcome.duplicated += 1
    else outcome.delivered += 1
    if (number < this.#previous) outcome.reordered += 1
    if (number < this.#highest) outcome.late += 1
    sent.hasArrived = true
    this.#previous = number
  }
}

function contentOf(number: number, datagramBytes: number): Buffer {
  const start = number % CONTENTS
  return NOISE.subarray(start, start + datagramBytes - CONTENT_AT)
}

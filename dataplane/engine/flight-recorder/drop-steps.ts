// Restores the steps of dropped packets from slots of the drop log. All steps of a packet have the same time, and
// their offsets count from the start of the packet or frame.
import { DROP_REASON_NAMES } from '../../drop-reason.ts'
import { copiedEntry } from '../../forwarding/forwarding-table.ts'
import type { ForwardingEntry, UnderlayAddress } from '../../forwarding/remote-vtep.ts'
import { readTimeNs } from '../../memory/record-words.ts'
import type { Direction, RecordedStep, Step } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import { readAddress } from '../inner/read-address.ts'
import { FACT, SLOT_WORDS, STAGE } from './drop-log.ts'

/** Returns the steps of each packet in the slots that DropLogReader has copied, oldest first. */
export function decodeDrops(words: Int32Array, worker: number): RecordedStep[][] {
  const drops: RecordedStep[][] = []
  for (let index = 0; index < words.length; index += SLOT_WORDS) {
    const slot = new Slot(words, index)
    const timeNs = readTimeNs(words, index + FACT.time)
    const steps = slot.get('stage') < STAGE.received ? outboundSteps(slot) : inboundSteps(slot)
    drops.push(Array.from(steps, (step) => ({ timeNs, worker, step, bytes: slot.bytesOf(step) })))
  }
  return drops.sort((a, b) => Number(a[0]!.timeNs - b[0]!.timeNs))
}

function* outboundSteps(slot: Slot): Generator<Step> {
  const id = slot.get('id')
  const offloads = {
    gsoType: slot.get('gsoType'),
    gsoSize: slot.get('segmentSize'),
    needsChecksum: slot.get('needsChecksum') !== 0,
  }
  yield { kind: 'tun-read', id, at: 0, length: slot.get('length'), ...offloads }
  if (slot.get('stage') === STAGE.lookedUp) {
    yield { kind: 'lookup', id, destination: slot.innerAddress('DESTINATION_OFFSET'), ...slot.lookup() }
  }
  if (slot.get('size') > 0) yield { kind: 'fit', id, length: slot.get('size'), mtuBytes: slot.get('mtuBytes') }
  yield slot.drop('outbound')
  if (slot.get('icmpType') === 0) return
  const answer = {
    type: slot.get('icmpType'),
    code: slot.get('icmpCode'),
    suppressed: slot.get('icmpSuppressed') === 1,
  }
  yield { kind: 'icmp-answer', id, at: 0, length: 0, to: slot.innerAddress('SOURCE_OFFSET'), ...answer }
}

function* inboundSteps(slot: Slot): Generator<Step> {
  const id = slot.get('id')
  const stage = slot.get('stage')
  const whole = { datagram: 0, at: 0, length: slot.get('length') }
  if (stage === STAGE.written) {
    yield { kind: 'decap', id, ...whole }
  } else {
    const outer = { address: slot.underlayAddress('sender'), port: slot.get('port'), tos: slot.get('tos') }
    yield { kind: 'receive', ...whole, ...outer, segmentSize: slot.get('segmentSize') }
  }
  if (stage === STAGE.decapsulated || stage === STAGE.sourceChecked) {
    yield { kind: 'decap', id, datagram: 0, at: slot.get('encapBytes'), length: slot.get('innerLength') }
  }
  if (stage === STAGE.sourceChecked) {
    yield { kind: 'source-check', id, source: slot.innerAddress('SOURCE_OFFSET'), ...slot.lookup() }
  }
  yield slot.drop('inbound')
}

class Slot {
  readonly #words: Uint32Array
  readonly #view: DataView
  readonly #kept: Uint8Array

  constructor({ buffer, byteOffset }: Int32Array, index: number) {
    const at = byteOffset + index * 4
    this.#words = new Uint32Array(buffer, at, SLOT_WORDS)
    this.#view = new DataView(buffer, at, SLOT_WORDS * 4)
    this.#kept = new Uint8Array(buffer, at + FACT.bytes * 4, this.get('keptBytes'))
  }

  get(fact: keyof typeof FACT): number {
    return this.#words[FACT[fact]]!
  }

  bytesOf(step: Step): Uint8Array {
    return 'at' in step && 'length' in step ? this.#kept.subarray(step.at, step.at + step.length) : new Uint8Array(0)
  }

  innerAddress(field: 'SOURCE_OFFSET' | 'DESTINATION_OFFSET'): number | bigint {
    const at = FACT.bytes * 4 + this.get('encapBytes')
    const version = ipv4.getVersion(this.#view, at)
    return readAddress(this.#view, version, at + (version === 4 ? ipv4 : ipv6)[field])
  }

  underlayAddress(fact: 'sender' | 'vtep'): UnderlayAddress {
    return readAddress(this.#view, this.get(fact), (FACT[fact] + 1) * 4)
  }

  lookup(): { generation: number; entry: ForwardingEntry | null } {
    const entry = this.get('vtep') === 0 ? null : copiedEntry(this.#words, FACT.entry, this.underlayAddress('vtep'))
    return { generation: this.get('generation'), entry }
  }

  drop(direction: Direction): Step {
    const reason = DROP_REASON_NAMES[this.get('reason')]!
    const packets = this.get('packets')
    return { kind: 'drop', id: this.get('id'), direction, reason, packets, at: 0, length: this.get('length') }
  }
}

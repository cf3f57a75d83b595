// Joins the steps of a node into one trace for each packet. A worker emits the steps of a packet one after the other,
// except for the last: a send or a write comes later, and is shared by all packets that it carries.
import { isRefusedShape, type RecordedStep, type Step, type StepKind } from '../../../dataplane/index.ts'
import { type PacketTrace, packetTraceOf, type TracedNode } from './packet-trace.ts'
import type { TraceBatch } from './trace-stream.ts'

/** Packets of one worker that may wait for a send or a write; more than any batch of the engine holds. */
const MAX_OPEN = 20_000
const DROP_STEPS = new Set<StepKind | undefined>(['drop', 'icmp-answer'])
/** The steps with which a packet can end. */
const LAST_STEPS = new Set<StepKind | undefined>(['send', 'tun-write', ...DROP_STEPS])

interface OpenPacket {
  /** `null` until a step with an ID follows `receive`. */
  id: number | null
  readonly steps: RecordedStep[]
  /** Number of sends or writes that are still to come. */
  awaited: number
}

/** Packets that one write will carry; it has the ID of the first. */
interface Run {
  readonly id: number | null
  readonly packets: OpenPacket[]
}

export function joinSteps(node: TracedNode, steps: readonly RecordedStep[], wallOffsetNs = 0n): PacketTrace[] {
  const joiner = new StepJoiner(node, wallOffsetNs)
  return [...joiner.add({ worker: 0, steps, lost: 0 }), ...joiner.end()]
}

/** Each method returns the traces that it completes. */
export class StepJoiner {
  readonly #node: TracedNode
  readonly #wallOffsetNs: bigint
  readonly #workers = new Map<number, WorkerPackets>()

  constructor(node: TracedNode, wallOffsetNs: bigint) {
    this.#node = node
    this.#wallOffsetNs = wallOffsetNs
  }

  /** Holds the last packet back: an ICMP response, a segment or another write of it may follow in the next batch. */
  add({ worker, steps, lost }: TraceBatch): PacketTrace[] {
    const packets = this.#workers.get(worker) ?? new WorkerPackets(this.#node)
    this.#workers.set(worker, packets)
    const interrupted = lost > 0 ? packets.takeAll(lost) : []
    for (const recorded of steps) packets.add({ ...recorded, timeNs: recorded.timeNs + this.#wallOffsetNs })
    return [...interrupted, ...packets.takeFinished()]
  }

  /** Releases the last packet of each worker that has had no step since the previous call. */
  tick(): PacketTrace[] {
    return [...this.#workers.values()].flatMap((packets) => packets.tick())
  }

  /** Releases the last packet of each worker; the caller knows that no step of its turn follows. */
  endTurn(): PacketTrace[] {
    return [...this.tick(), ...this.tick()]
  }

  end(): PacketTrace[] {
    return [...this.#workers.values()].flatMap((packets) => packets.takeAll(0))
  }
}

class WorkerPackets {
  readonly #node: TracedNode
  /** In the order of their first steps. */
  readonly #open = new Set<OpenPacket>()
  readonly #messages = new Map<number, Set<OpenPacket>>()
  #runs: Run[] = []
  #current: OpenPacket | null = null
  /** The packet of the last write, if that failed: the engine may write it again. */
  #refused: OpenPacket | null = null
  #isActive = false
  #lost = 0

  constructor(node: TracedNode) {
    this.#node = node
  }

  add(recorded: RecordedStep): void {
    this.#isActive = true
    for (const packet of this.#ownersOf(recorded.step)) packet.steps.push(recorded)
  }

  tick(): PacketTrace[] {
    const isAtLastStep = LAST_STEPS.has(this.#lastKind)
    if (!this.#isActive && isAtLastStep) {
      this.#current = null
      this.#refused = null
    }
    this.#isActive = false
    return this.takeFinished()
  }

  takeFinished(): PacketTrace[] {
    const traces = this.#take((packet) => packet.awaited === 0 && packet !== this.#current && packet !== this.#refused)
    return this.#open.size > MAX_OPEN ? [...traces, ...this.takeAll(0)] : traces
  }

  /** `lost` records follow: later steps cannot be assigned to earlier packets. */
  takeAll(lost: number): PacketTrace[] {
    const traces = this.#take(() => true)
    this.#messages.clear()
    this.#runs = []
    this.#current = null
    this.#refused = null
    this.#lost += lost
    return traces
  }

  get #lastKind(): StepKind | undefined {
    return this.#current?.steps.at(-1)?.step.kind
  }

  #take(isFinished: (packet: OpenPacket) => boolean): PacketTrace[] {
    return [...this.#open].filter(isFinished).map((packet) => {
      const trace = packetTraceOf(this.#node, packet.steps, this.#lost)
      this.#lost = 0
      this.#open.delete(packet)
      return trace
    })
  }

  #ownersOf(step: Step): Iterable<OpenPacket> {
    if (step.kind === 'send') return this.#onSend(step.message)
    if (step.kind === 'tun-write') return this.#onWrite(step)
    if (step.kind === 'icmp-answer') return this.#current?.id === step.id ? [this.#current] : []
    // This step occurs in both directions, so it cannot begin a trace.
    if (step.kind === 'checksum' && this.#current === null) return []
    const isAfterDrop = DROP_STEPS.has(this.#lastKind)
    if (step.kind === 'tun-read' || step.kind === 'receive' || isAfterDrop || this.#current === null) {
      this.#current = { id: null, steps: [], awaited: 0 }
      this.#refused = null
      this.#open.add(this.#current)
    }
    const packet = this.#current
    if ('id' in step) packet.id ??= step.id
    if (step.kind === 'encap') this.#onEncap(packet, step.message)
    if (step.kind === 'merge') this.#onMerge(packet, step)
    return [packet]
  }

  #onEncap(packet: OpenPacket, message: number): void {
    const packets = this.#messages.get(message) ?? new Set()
    if (!packets.has(packet)) packet.awaited++
    this.#messages.set(message, packets.add(packet))
  }

  #onSend(message: number): Iterable<OpenPacket> {
    const packets = this.#messages.get(message) ?? []
    this.#messages.delete(message)
    for (const packet of packets) packet.awaited--
    return packets
  }

  #onMerge(packet: OpenPacket, { into, index }: Extract<Step, { kind: 'merge' }>): void {
    const run = index === 0 ? undefined : this.#runs.findLast(({ id }) => id === into)
    if (run === undefined) this.#runs.push({ id: into, packets: [packet] })
    else run.packets.push(packet)
    packet.awaited = 1
  }

  #onWrite(step: Extract<Step, { kind: 'tun-write' }>): OpenPacket[] {
    const index = this.#runs.findIndex(({ id }) => id === step.id)
    if (index < 0) {
      const packet = [this.#refused, this.#current].find((candidate) => candidate?.id === step.id)
      return packet ? [packet] : []
    }
    // The engine writes a short run of small datagrams one by one, each with the ID of the run.
    const waiting = this.#runs[index]!.packets
    const packets = waiting.splice(0, step.packets === 1 ? 1 : waiting.length)
    if (waiting.length === 0) this.#runs.splice(index, 1)
    if (step.errno !== 0 && step.packets > 1 && isRefusedShape(step.errno)) {
      // The engine writes the packets of a refused super-packet one by one.
      this.#runs.unshift(...packets.map((packet) => ({ id: packet.id, packets: [packet] })))
      return packets
    }
    for (const packet of packets) packet.awaited = 0
    this.#refused = step.errno === 0 ? null : packets[0]!
    return packets
  }
}

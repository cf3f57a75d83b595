// The packet loop of a worker: joins engine and driver, moves packets turn by turn, executes commands, reports failures. It
// knows no store, no logger and no timer. A thread runs it between two sleeps (worker-main.ts), the dgram and raw drivers
// between other events (event-loop-runner.ts).
import { readlinkSync } from 'node:fs'
import { basename } from 'node:path'
import { EAGAIN, EINTR } from '../driver/errno.ts'
import { encapsulationOf } from '../encap/choose.ts'
import { Counters } from '../engine/accounting/counters.ts'
import { Card } from '../engine/card/card.ts'
import { ENGINE_MEMORY_BYTES, Engine } from '../engine/engine.ts'
import { ScheduledReceiver } from '../engine/inbound/scheduled-receiver.ts'
import type { EngineOptions } from '../engine/options.ts'
import { TunReader } from '../engine/outbound/tun-reader.ts'
import { OutboundWait } from '../engine/outbound/wait.ts'
import { Backlog } from '../engine/scheduler/backlog.ts'
import { ReadyQueues } from '../engine/scheduler/ready-queues.ts'
import { TrafficMeter } from '../engine/scheduler/traffic-meter.ts'
import { Ipv6PeerAddresses } from '../engine/source-check/peer-addresses.ts'
import * as libc from '../io/linux/libc.ts'
import { POLLERR, PollSet } from '../io/linux/poll-set.ts'
import { PacketMemory } from '../memory/packet-memory.ts'
import { BACKLOGS, type DataplaneSettings, DEFAULT_BACKLOG_BYTES } from '../settings.ts'
import { heartbeatCell } from '../trace/record-ring.ts'
import { joinSinks, RingSink } from '../trace/ring-sink.ts'
import { type DriverEvents, type OpenDriver, openDriver } from './driver.ts'
import { IdleDetector } from './idle-detector.ts'
import type { TunDescriptors, WorkerCommand, WorkerReport, WorkerSetup, WorkerTable, WorkerTrace } from './messages.ts'
import { monotonicClock } from './monotonic-clock.ts'
import { StallDetector } from './stall-detector.ts'
import { Turns } from './turns.ts'
import type { Traffic } from './waiting.ts'

/** Longest sleep while work may fall due, milliseconds. */
const SLEEP_MS = 1000
/** Longest sleep of an idle worker, milliseconds. It is below STALL_MS, so that a stall can be told from a sleep. */
const IDLE_SLEEP_MS = 5000
/** The sleep while packets wait for the card, milliseconds. */
const CARD_SLEEP_MS = 1
/** Interval of heartbeats while a trace runs, milliseconds. They let its reader tell an idle worker from a stalled one. */
const HEARTBEAT_MS = 50
/** How long a failed socket is not polled, milliseconds. */
const SOCKET_REST_MS = 1000
/** Shortest time between two reports of rejected sources, milliseconds. */
const REJECTED_SOURCES_MS = 1000
const EVENTFD_BYTES = 8
/** A queue of the device is emptied in at most this many reads: it holds up to 4000 packets. */
const EMPTYING_READS = 4096

interface PacketLoopChannel extends DriverEvents {
  /** The next command, or `undefined` when there is none. */
  nextCommand(): WorkerCommand | undefined
  report(what: WorkerReport): void
}

/** Packet memory that a loop reserves. The kernel backs only the part that is used. */
export function loopMemoryBytes(settings: DataplaneSettings): number {
  return ENGINE_MEMORY_BYTES + BACKLOGS * backlogBytesOf(settings)
}

function backlogBytesOf({ driver, backlogBytes = DEFAULT_BACKLOG_BYTES }: DataplaneSettings): number {
  return driver === 'offload' ? backlogBytes : 0
}

export class PacketLoop {
  /** The events to wait for before the next {@link turn}: the queues of the TUN, the socket, the wake-up fd. */
  readonly waits: PollSet
  readonly driver: OpenDriver
  readonly #setup: WorkerSetup
  readonly #channel: PacketLoopChannel
  readonly #memory: PacketMemory
  readonly #engine: Engine
  readonly #turns: Turns
  /** Buffer for reads of the wake-up fd. */
  readonly #wakeUpBytes: number
  readonly #idleness: IdleDetector
  #tunFds: readonly number[] = []
  #hasTunFailed = false
  readonly #clock = monotonicClock()
  /** When the present turn began. All but traces share this reading: the clock costs as much as a step of a packet. */
  #nowMs = this.#clock()
  readonly #stalls = new StallDetector(this.#nowMs)
  /** By the serial of their trace. */
  #sinks = new Map<number, RingSink>()
  #heartbeats: BigInt64Array[] = []
  #heartbeatDueMs = 0
  #sleepMs = SLEEP_MS
  /** An MTU that is not in force yet. */
  #nextMtu: number | null = null
  #isStandby = false
  #socketRestsUntilMs = 0
  #rejectedSourcesDueMs = 0

  /** @throws Error when the driver cannot be opened */
  constructor(
    setup: WorkerSetup,
    channel: PacketLoopChannel,
    memory = new PacketMemory(loopMemoryBytes(setup.settings), libc.addressOf),
  ) {
    const { settings, descriptors } = setup
    this.#memory = memory
    this.#setup = setup
    this.#channel = channel
    const addresses = typeof settings.underlayAddress === 'bigint' ? new Ipv6PeerAddresses() : null
    this.driver = openDriver({ memory, setup, events: channel, addresses })
    this.#takeTun(descriptors)
    const polled = [...this.#tunFds, this.driver.receiveFd, descriptors.wakeUpFd]
    this.waits = new PollSet(memory, polled)
    const { driver } = this
    const encapsulation = encapsulationOf(settings)
    const counters = new Counters(setup.counters)
    this.#idleness = new IdleDetector(counters)
    const meter = new TrafficMeter(memory.view)
    const newBacklog = () => new Backlog(memory, backlogBytesOf(settings), meter)
    const queues = new ReadyQueues(this.#tunFds.length, (queue) => driver.tun.readFrom(this.#tunFds[queue]!))
    const device = new TunReader(memory, driver.device, queues, counters)
    const wait = new OutboundWait(memory, new Card(newBacklog(), driver.socket.queues, meter), counters)
    const socketQueue = new ReadyQueues(1)
    const receiver = new ScheduledReceiver(memory, driver.socket, socketQueue, newBacklog(), encapsulation.headerBytes)
    this.#wakeUpBytes = memory.reserve(EVENTFD_BYTES)
    const options: EngineOptions = {
      memory,
      device,
      socket: driver.socket,
      receiver,
      backlogs: { outbound: wait.backlog, inbound: receiver.backlog },
      encapsulation,
      counters,
      settings,
      nowMs: () => this.#nowMs,
      dropLog: setup.dropLog,
      meter,
      ...(addresses === null ? {} : { peerAddresses: addresses }),
    }
    this.#engine = new Engine(options, wait)
    this.#turns = new Turns({
      engine: this.#engine,
      meter,
      device,
      receiver,
      wait,
      onDeviceFailed: (errno) => this.#loseTun(errno),
      onSocketFailed: (errno) => this.#restSocket(errno),
    })
    channel.report({ type: 'started', threadId: Number(basename(readlinkSync('/proc/thread-self'))) })
    driver.socket.setUnbatchedPeers?.(setup.unbatchedPeers ?? [])
    this.#setStandby(setup.isStandby)
    this.#setTraces(setup.traces)
    this.#replaceTable(setup.table)
  }

  /** Longest wait before the next {@link turn}, milliseconds. */
  get sleepMs(): number {
    if (this.#turns.hasBacklog) return 0
    if (this.#turns.waitsForCard) return CARD_SLEEP_MS
    const isIdle = this.#idleness.isIdle && this.#sinks.size === 0
    return isIdle && !this.#stalls.isPaused && this.#socketRestsUntilMs === 0 ? IDLE_SLEEP_MS : this.#sleepMs
  }

  get traffic(): Traffic {
    return this.#turns
  }

  /** Handles the events of the last wait, which found `ready` descriptors. Returns false after a stop command. */
  turn(ready: number): boolean {
    this.#nowMs = this.#clock()
    this.#checkForStall()
    // Also after a whole sleep: a command waits no longer than that, even if its wake-up is lost.
    const isWoken = this.waits.ready(this.#tunFds.length + 1) !== 0
    const hasSleptOut = ready === 0 && this.sleepMs > CARD_SLEEP_MS
    let running = true
    if (isWoken || hasSleptOut) running = this.#runCommands()
    if (this.#nextMtu !== null && !this.#stalls.isPaused) this.#takeMtu(this.#nextMtu)
    this.#engine.recheckPaths()
    if (!this.#isStandby) this.#move()
    if (!running) this.#turns.drain()
    this.reportPending()
    if (this.#heartbeats.length > 0) this.#writeHeartbeat()
    return running
  }

  /** One turn of the inbound direction alone, for a socket with events. */
  receive(): void {
    this.#nowMs = this.#clock()
    this.#turns.receiver.queues.setAll(true)
    this.#turns.inbound()
    this.reportPending()
  }

  /** Leaves the device out of the next wait while the driver is full, so that the wait does not spin. */
  holdBack(): void {
    this.#pollTun(this.driver.isFull())
  }

  /** Publishes recorded steps, and reports rejected sources and new traffic; pending sends add steps between two turns. */
  reportPending(): void {
    if (this.#sinks.size > 0) for (const sink of this.#sinks.values()) sink.publish()
    this.#reportRejectedSources()
    if (this.#idleness.check(this.#nowMs)) this.#channel.report({ type: 'active' })
  }

  close(): void {
    this.driver.close()
  }

  /**
   * Executes all commands; false after a stop command. @throws Error when the wake-up fd cannot be read, after all
   * commands
   */
  #runCommands(): boolean {
    this.#turns.flush()
    const woken = libc.read(this.#setup.descriptors.wakeUpFd, this.#memory.addressAt(this.#wakeUpBytes), EVENTFD_BYTES)
    for (let command = this.#channel.nextCommand(); command !== undefined; command = this.#channel.nextCommand()) {
      if (command.type === 'stop') return false
      if (command.type === 'traces') {
        this.#setTraces(command.traces)
        this.#channel.report({ type: 'traces' })
      }
      if (command.type === 'ping') this.#channel.report({ type: 'pong' })
      if (command.type === 'mtu') this.#nextMtu = command.mtuBytes
      if (command.type === 'unbatched-peers') this.driver.socket.setUnbatchedPeers?.(command.peers)
      if (command.type === 'forget-refusals') this.driver.socket.forgetRefusals?.()
      if (command.type === 'device') {
        this.#takeTun(command)
        this.#pollTun()
      }
      if (command.type === 'resume') {
        this.#stalls.resume()
        this.#pollTun()
      }
      if (command.type === 'standby') {
        this.#setStandby(command.isStandby)
        this.#channel.report({ type: 'standby' })
      }
      if (command.type === 'table') this.#replaceTable(command)
    }
    // A descriptor that is always ready and cannot be read would keep the thread from ever sleeping.
    if (woken < 0 && woken !== -EAGAIN && woken !== -EINTR) {
      throw new Error(`the wake-up eventfd cannot be read (errno ${-woken})`)
    }
    return true
  }

  #replaceTable({ table, activity }: WorkerTable): void {
    this.#engine.replaceTable(table, activity)
    this.#channel.report({ type: 'table', generation: this.#engine.table.generation })
  }

  #setStandby(isStandby: boolean): void {
    this.#turns.drain()
    this.#isStandby = isStandby
    this.#pollSocket(!isStandby)
    this.#pollTun()
  }

  /** One turn of both directions. */
  #move(): void {
    const { waits } = this
    this.#turns.meter.nowMs = this.#nowMs
    if (this.#socketRestsUntilMs > 0 && this.#nowMs >= this.#socketRestsUntilMs) {
      this.#socketRestsUntilMs = 0
      this.#pollSocket(true)
    }
    const queues = this.#tunFds.length
    for (let queue = 0; queue < queues; queue++) this.#turns.device.queues.set(queue, waits.ready(queue) !== 0)
    const socketEvents = waits.ready(queues)
    if ((socketEvents & POLLERR) !== 0) this.driver.discardErrors(this.driver.receiveFd)
    this.#turns.receiver.queues.set(0, socketEvents !== 0)
    const received = this.#turns.inbound()
    // A pod's kernel acknowledges during the write, so its response need not wait for the next turn.
    if (received > 0 && this.#mayReadTun()) this.#turns.device.queues.set(0, true)
    this.#turns.outbound()
  }

  #takeTun({ tunFd, moreTunFds = [], tunWriteFd = tunFd }: TunDescriptors): void {
    this.#tunFds = [tunFd, ...moreTunFds]
    this.#hasTunFailed = false
    this.driver.tun.replaceDescriptor(tunWriteFd)
    this.driver.tun.readFrom(tunFd)
  }

  /** A TUN that failed is reported once and not read again until it is replaced. */
  #loseTun(errno: number): void {
    this.#hasTunFailed = true
    this.#pollTun()
    this.#channel.report({ type: 'device-failed', errno })
  }

  /**
   * Packets that the device accepted under the previous, larger MTU are sent first: their senders would not send them
   * again when they were refused now.
   */
  #takeMtu(mtuBytes: number): void {
    this.#turns.drain()
    if (this.#mayReadTun()) this.#turns.emptyDevice(EMPTYING_READS * this.#tunFds.length)
    if (this.driver.isFull()) return // the device is not empty yet
    this.#nextMtu = null
    this.#engine.setMtu(mtuBytes)
    this.driver.socket.forgetRefusals?.()
    this.#channel.report({ type: 'mtu', mtuBytes })
  }

  #mayReadTun(): boolean {
    return !this.#hasTunFailed && !this.#stalls.isPaused && !this.#isStandby
  }

  /** Polls the TUN while it may be read, unless it `isLeftOut`. */
  #pollTun(isLeftOut = false): void {
    const isPolled = this.#mayReadTun() && !isLeftOut
    for (const [queue, fd] of this.#tunFds.entries()) this.waits.setDescriptor(queue, isPolled ? fd : -1)
  }

  #pollSocket(isPolled: boolean): void {
    this.waits.setDescriptor(this.#tunFds.length, isPolled ? this.driver.receiveFd : -1)
  }

  #checkForStall(): void {
    const wasPaused = this.#stalls.isPaused
    const stallMs = this.#stalls.check(this.#nowMs)
    if (this.#stalls.isPaused !== wasPaused) this.#pollTun()
    if (stallMs !== null) this.#channel.report({ type: 'stalled', stallMs })
  }

  /** After a failure the socket is not polled for a while, so that a permanent failure costs nothing. */
  #restSocket(errno: number): void {
    if (this.#socketRestsUntilMs > 0) return
    this.#pollSocket(false)
    this.#socketRestsUntilMs = this.#nowMs + SOCKET_REST_MS
    this.#channel.report({ type: 'socket-failed', errno })
  }

  /** A trace that continues keeps its sink, which knows its pending sends. */
  #setTraces(traces: readonly WorkerTrace[]): void {
    const sinkOf = ({ serial, ring, options }: WorkerTrace) =>
      this.#sinks.get(serial) ?? new RingSink(this.#memory, ring, options, this.#clock)
    this.#sinks = new Map(traces.map((trace) => [trace.serial, sinkOf(trace)]))
    this.#heartbeats = traces.map(({ ring }) => heartbeatCell(ring))
    this.#sleepMs = traces.every(({ options }) => options.isLazy) ? SLEEP_MS : HEARTBEAT_MS
    this.#engine.setSink(joinSinks([...this.#sinks.values()]))
  }

  #writeHeartbeat(): void {
    if (this.#nowMs < this.#heartbeatDueMs) return
    this.#heartbeatDueMs = this.#nowMs + HEARTBEAT_MS
    for (const cell of this.#heartbeats) Atomics.store(cell, 0, process.hrtime.bigint())
  }

  #reportRejectedSources(): void {
    const { rejectedSources } = this.#engine
    if (rejectedSources.isEmpty || this.#nowMs < this.#rejectedSourcesDueMs) return
    this.#rejectedSourcesDueMs = this.#nowMs + REJECTED_SOURCES_MS
    this.#channel.report({ type: 'rejected-sources', rejectedSources: rejectedSources.take(Date.now()) })
  }
}

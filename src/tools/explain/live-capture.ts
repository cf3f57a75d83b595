// Runs tcpdump on all devices of a node, and reads its packets as `explain` reads a file.
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { setImmediate as immediate } from 'node:timers/promises'
import { memoizeLast } from '../../base/memoize.ts'
import { commandFailure, endingWithParent } from '../../host/command.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { frameLayout } from '../capture/dissect/dissected-layout.ts'
import { type CaptureRun, filterScope, type Observation } from '../connections/observation.ts'
import { observeFrame, sightingOf } from '../connections/observe-frame.ts'
import { readPacketBatches } from './input.ts'

export interface LiveCaptureOptions {
  readonly node: string
  /** The words in front of a program that run it in the node's network namespace. */
  readonly enter: readonly string[]
  /** The pod subnets of the node. */
  readonly subnets: readonly string[]
  /** The pod networks. */
  readonly networks: readonly string[]
  /** The operator's filter, or an empty string. */
  readonly filter: string
  readonly bufferKib: number
  onPacket(packet: Observation): void
  /** Is told of a period in which the buffer was full. */
  onGap(sinceMs: number, untilMs: number): void
}

/** Holds an ICMPv6 error up to the ports in the tunnel packet that it quotes. */
const SNAP_BYTES = 200
/** Errors come from any address, also of the underlay (RFC 792, RFC 4443). */
const ICMP_ERRORS = 'icmp[icmptype] = icmp-unreach or icmp[icmptype] = icmp-timxceed or (icmp6 and ip6[40] < 4)'
/** Time that a packet usually takes from the kernel to this process, at most. */
const DELAY_MS = 400

export class LiveCapture {
  /** Resolves when tcpdump captures. */
  readonly started: Promise<void>
  /** Resolves after `stop`. @throws FlanneletteError if tcpdump ends before that */
  readonly ended: Promise<void>
  /** The time up to which all packets were reported, milliseconds since 1970. */
  readUntilMs = Date.now()
  /** Packets that tcpdump has missed. */
  missed = 0
  readonly #options: LiveCaptureOptions
  readonly #child: ChildProcessByStdio<null, Readable, Readable>
  readonly #complaints: string[] = []
  #statisticsMs = Date.now()
  #hasRead = false
  #isStopped = false

  constructor(options: LiveCaptureOptions) {
    const { enter, networks, filter, bufferKib } = options
    this.#options = options
    const pods = networks.map((network) => `net ${network}`).join(' or ')
    const selected = filter.trim() === '' ? pods : `(${pods}) and (${filter})`
    // A change of user would clear the signal by which tcpdump ends with this process. With -w it decodes nothing.
    const tcpdump = endingWithParent(['tcpdump', '-Z', 'root', '--immediate-mode', '-Upni', 'any', '-w', '-'])
    const argv = [...enter, ...tcpdump, '-s', `${SNAP_BYTES}`, '-B', `${bufferKib}`, `(${selected}) or ${ICMP_ERRORS}`]
    // Ctrl-C must not reach tcpdump, which would discard its buffer.
    this.#child = spawn(argv[0]!, argv.slice(1), { detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    this.started = new Promise((resolve) => {
      createInterface(this.#child.stderr).on('line', (line) =>
        line.includes('listening on') ? resolve() : this.#onMessage(line),
      )
    })
    this.ended = this.#run()
  }

  /** Asks tcpdump for its statistics. Its response also shows that it runs, so that silence means no packets. */
  poll(): void {
    if (!this.#hasRead) this.readUntilMs = Math.max(this.readUntilMs, this.#statisticsMs - DELAY_MS)
    this.#hasRead = false
    this.#child.kill('SIGUSR1')
  }

  stop(): void {
    this.#isStopped = true
    this.#child.kill('SIGKILL')
  }

  async #run(): Promise<void> {
    this.#child.on('error', ({ message }) => this.#complaints.push(message))
    const closed = new Promise<number | null>((resolve) => this.#child.on('close', resolve))
    // The output of a tcpdump that fails is empty or truncated, and its own message says more.
    const readError = await this.#read().catch((error: Error) => error.message)
    const exitCode = (await closed) ?? 1
    if (this.#isStopped) return
    const stderr = this.#complaints.join(' ') || readError || 'it was ended'
    throw commandFailure(['tcpdump', '-i', 'any'], { exitCode, stdout: '', stderr })
  }

  async #read(): Promise<void> {
    const { node, subnets, filter, onPacket } = this.#options
    const run: CaptureRun = { number: 1, filter: filterScope(filter) }
    const isLocal = memoizeLast((address: string) => subnets.some((subnet) => covers(subnet, address)))
    for await (const batch of readPacketBatches(this.#child.stdout, 'the output of tcpdump')) {
      if (this.#isStopped) return
      for (const { frame, captured, number } of batch) {
        const layout = frameLayout(frame)
        const packet = observeFrame(layout, sightingOf(captured, frame.first, layout), number)
        if (packet === null) continue
        packet.run = run
        packet.node = node
        packet.isAtSender = packet.direction === 'in' && isLocal(packet.source.host)
        onPacket(packet)
        this.readUntilMs = Math.max(this.readUntilMs, packet.timeMs ?? 0)
      }
      this.#hasRead = true
      await immediate()
    }
  }

  #onMessage(line: string): void {
    const statistics = /(\d+) packets? dropped by kernel/.exec(line)
    if (statistics === null) {
      if (!line.includes('data link type')) this.#complaints.push(line)
      return
    }
    const missed = Number(statistics[1])
    if (missed > this.missed) this.#options.onGap(this.#statisticsMs - DELAY_MS, Date.now())
    this.missed = missed
    this.#statisticsMs = Date.now()
  }
}

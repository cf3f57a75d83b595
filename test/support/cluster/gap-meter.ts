// Measures what two pods notice of a disturbance: a ping every 10 ms and a TCP stream run from one to the other.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { endingWithParent } from '../../../src/host/command.ts'
import { SCRIPTS } from './images.ts'
import { until } from './until.ts'
import type { Workload } from './workloads.ts'

export interface Gaps {
  readonly pingsSent: number
  readonly pingsLost: number
  /** Answers that reached the pod in a burst, and did not fit into the socket of ping. They do not count as lost. */
  readonly pingsOverflowed: number
  /** The longest time between two answers. Without a lost ping it is a delay, such as that of a busy machine. */
  readonly pingGapMs: number
  /** The longest time in which the receiver got no data. */
  readonly tcpStallMs: number
  readonly tcpRetransmits: number
}

interface Answer {
  /** Unlike ICMP's sequence number, it does not start again after 65,535. */
  readonly number: number
  readonly sentMs: number
  readonly receivedMs: number
}

const POLL_MS = 20
/** How long an answer may take to arrive after a later one. */
const REORDERING_MS = 500
/** ping sleeps in ticks of the kernel; with a preload it catches up, and sends 100 requests a second. */
const PING = ['ping', '-n', '-D', '-i', '0.01', '-l', '4']
const STREAM = [process.execPath, `${SCRIPTS}/paced-stream.mjs`]

/** The kernel's lists of the sockets that ping may use, in /proc/PID/net. */
const SOCKET_TABLES = { ipv4: ['raw', 'icmp'], ipv6: ['raw6', 'icmp6'] }
const INODE_COLUMN = 9

type Pod = Pick<Workload, 'addresses' | 'enter'>

/** A program in the network of a pod. It ends with this process at the latest. */
class Probe {
  readonly lines: string[] = []
  readonly #child: ChildProcessWithoutNullStreams
  #errors = ''
  #hasEnded = false

  constructor(pod: Pod, argv: readonly string[]) {
    // With a high priority the probe measures the network, and not its own wait for the CPU.
    const [program, ...words] = endingWithParent(['nice', '-n', '-15', ...pod.enter, ...argv])
    this.#child = spawn(program, words)
    createInterface(this.#child.stdout).on('line', (line) => this.lines.push(line))
    this.#child.stderr.on('data', (text) => {
      this.#errors += text
    })
    this.#child.stdin.on('error', () => {}) // `number` reports the end of the program
    this.#child.on('close', () => {
      this.#hasEnded = true
    })
  }

  /** Waits for a line of the output, and returns its value. */
  async number(index: number): Promise<number> {
    await until('the TCP stream', () => this.lines.length > index || this.#hasEnded, POLL_MS)
    if (this.lines.length <= index) throw new Error(`the TCP stream broke: ${this.#errors}`)
    return Number(this.lines[index])
  }

  /** Packets that the kernel has dropped at the program's ICMP sockets of that family. */
  socketDrops(family: IpFamily): number {
    const proc = `/proc/${this.#child.pid}`
    const open = readdirSync(`${proc}/fd`).map((fd) => readlinkSync(`${proc}/fd/${fd}`))
    return SOCKET_TABLES[family]
      .flatMap((table) => readFileSync(`${proc}/net/${table}`, 'utf8').split('\n'))
      .map((line) => line.trim().split(/\s+/))
      .filter((columns) => open.includes(`socket:[${columns[INODE_COLUMN]}]`))
      .reduce((sum, columns) => sum + Number(columns.at(-1)), 0)
  }

  endInput(): void {
    this.#child.stdin.end()
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}

export class GapMeter {
  readonly #family: IpFamily
  readonly #ping: Probe
  readonly #sender: Probe
  readonly #receiver: Probe

  private constructor(family: IpFamily, ping: Probe, sender: Probe, receiver: Probe) {
    this.#family = family
    this.#ping = ping
    this.#sender = sender
    this.#receiver = receiver
  }

  /** Resolves when pings are answered and the stream flows. */
  static async start(from: Pod, to: Pod, family: IpFamily = 'ipv4'): Promise<GapMeter> {
    const address = to.addresses[family]
    const receiver = new Probe(to, [...STREAM, 'receive'])
    const sender = new Probe(from, [...STREAM, 'send', address, String(await receiver.number(0))])
    const meter = new GapMeter(family, new Probe(from, [...PING, address]), sender, receiver)
    try {
      await meter.answered()
      await receiver.number(1)
    } catch (error) {
      meter.abort()
      throw error
    }
    return meter
  }

  /** Waits until a ping that is sent after this call is answered, and returns its number. */
  async answered(): Promise<number> {
    const calledMs = Date.now()
    const isLater = ({ sentMs }: Answer) => sentMs > calledMs
    await until('the answer to a ping', () => answersIn(this.#ping.lines.slice(-10)).some(isLater), POLL_MS)
    return answersIn(this.#ping.lines).find(isLater)!.number
  }

  /** Waits until pings are answered again and the stream has arrived whole. Throws if the connection broke. */
  async stop(): Promise<Gaps> {
    try {
      // Before the last ping is chosen, so that no later answer is among them.
      const pingsOverflowed = this.#ping.socketDrops(this.#family)
      const last = await this.answered()
      this.#sender.endInput()
      const tcpRetransmits = await this.#sender.number(0)
      const tcpStallMs = Math.round(await this.#receiver.number(2))
      await pause(REORDERING_MS)
      const answers = answersIn(this.#ping.lines)
      // Requests before the first answer belong to the start of the meter.
      const first = answers[0]!.number
      const counted = answers.filter(({ number }) => number >= first && number <= last)
      const pingsSent = last - first + 1
      const unanswered = pingsSent - new Set(counted.map(({ number }) => number)).size
      const gapsMs = counted.slice(1).map(({ receivedMs }, index) => receivedMs - counted[index]!.receivedMs)
      return {
        pingsSent,
        pingsLost: Math.max(0, unanswered - pingsOverflowed),
        pingsOverflowed,
        pingGapMs: Math.round(gapsMs.reduce((longest, gap) => Math.max(longest, gap), 0)),
        tcpStallMs,
        tcpRetransmits,
      }
    } finally {
      this.abort()
    }
  }

  /** Ends the programs without a result. It does nothing after `stop`. */
  abort(): void {
    for (const probe of [this.#ping, this.#sender, this.#receiver]) probe.kill()
  }
}

function answersIn(lines: readonly string[]): Answer[] {
  const answers: Answer[] = []
  for (const line of lines) {
    const [, seconds, sequence, roundTripMs] =
      /^\[([\d.]+)\] .* icmp_seq=(\d+) ttl=\d+ time=([\d.]+) ms/.exec(line) ?? []
    if (seconds === undefined) continue
    const previous = answers.at(-1)?.number ?? 0
    // The shifts make a signed 16-bit difference.
    const step = ((Number(sequence) - previous) << 16) >> 16
    const receivedMs = 1000 * Number(seconds)
    answers.push({ number: previous + step, sentMs: receivedMs - Number(roundTripMs), receivedMs })
  }
  return answers
}

// Captures through tcpdump, where this process cannot: in the lab of an ordinary user, or without koffi.
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { commandFailure, endingWithParent, isInstalled, MissingProgramError } from '../../host/command.ts'
import type { PacketTap, TapOptions, TapStatistics } from './packet-tap.ts'

const START_LIMIT_MS = 20_000
const STATISTICS_INTERVAL_MS = 200
/** Beyond this, packets wait in the kernel's buffer. */
const MAX_UNREAD_BYTES = 8 << 20

/** A change of user needs CAP_SETUID, and clears the signal by which tcpdump exits with this process. */
export function openTcpdumpAsRoot(options: TapOptions): Promise<PacketTap> {
  return openTcpdump(options, ['-Z', 'root'])
}

/** The tcpdump of Ubuntu 24.04 and of Fedora 42 crashes on `-Z root` with `-w`. */
export function openTcpdumpAsItsUser(options: TapOptions): Promise<PacketTap> {
  return openTcpdump(options, [])
}

async function openTcpdump(
  { enter, filter, snapBytes, bufferBytes }: TapOptions,
  user: readonly string[],
): Promise<PacketTap> {
  if (!isInstalled('tcpdump')) throw new MissingProgramError('tcpdump')
  // With -w it decodes nothing.
  const tcpdump = endingWithParent(['tcpdump', ...user, '--immediate-mode', '-Upni', 'any', '-w', '-'])
  const tap = new TcpdumpTap([...enter, ...tcpdump, '-s', `${snapBytes}`, '-B', `${bufferBytes >> 10}`, filter])
  const limit = setTimeout(() => tap.close(), START_LIMIT_MS)
  await tap.started.finally(() => clearTimeout(limit))
  return tap
}

class TcpdumpTap implements PacketTap {
  readonly delayMs = 400
  readonly started: Promise<void>
  readonly #child: ChildProcessByStdio<null, Readable, Readable>
  readonly #complaints: string[] = []
  readonly #unread: Buffer[] = []
  #unreadBytes = 0
  #statistics: TapStatistics = { timeMs: Date.now(), missed: 0 }
  #askedMs = performance.now()
  #failure: Error | null = null

  constructor(argv: readonly string[]) {
    // Ctrl-C must not reach tcpdump, which would discard its buffer.
    this.#child = spawn(argv[0]!, argv.slice(1), { detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#child.on('error', ({ message }) => this.#complaints.push(message))
    this.#child.stdout.on('data', (chunk: Buffer) => {
      this.#unread.push(chunk)
      this.#unreadBytes += chunk.length
      if (this.#unreadBytes > MAX_UNREAD_BYTES) this.#child.stdout.pause()
    })
    this.started = new Promise((resolve, reject) => {
      createInterface(this.#child.stderr).on('line', (line) =>
        line.includes('listening on') ? resolve() : this.#onMessage(line),
      )
      this.#child.on('close', (exitCode, signal) => {
        const stderr = signal === null ? this.#complaints.join(' ') : `it was killed by ${signal}`
        this.#failure = commandFailure(['tcpdump', '-i', 'any'], { exitCode: exitCode ?? 1, stdout: '', stderr })
        reject(this.#failure)
      })
    })
  }

  read(): Uint8Array | null {
    if (this.#unread.length === 0 && this.#failure !== null) throw this.#failure
    if (this.#unread.length === 0) return null
    this.#unreadBytes = 0
    this.#child.stdout.resume()
    return Buffer.concat(this.#unread.splice(0))
  }

  statistics(): TapStatistics {
    if (performance.now() - this.#askedMs >= STATISTICS_INTERVAL_MS) {
      this.#askedMs = performance.now()
      this.#child.kill('SIGUSR1')
    }
    return this.#statistics
  }

  close(): void {
    this.#child.kill('SIGKILL')
    this.#child.stdout.destroy()
  }

  #onMessage(line: string): void {
    const dropped = /(\d+) packets? dropped by kernel/.exec(line)
    if (dropped !== null) this.#statistics = { timeMs: Date.now(), missed: Number(dropped[1]) }
    else if (!line.includes('data link type')) this.#complaints.push(line)
  }
}

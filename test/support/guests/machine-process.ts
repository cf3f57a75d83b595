// The process of a guest or a board, whose standard streams are its console.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { inNamespace } from '../../../src/host/command.ts'

/** Longest wait for the boot or for a command: the processor may be emulated. */
export const GUEST_LIMIT_MS = 300_000

export class MachineProcess {
  /** Resolves when the process has ended and all of its output is read. */
  readonly ended: Promise<void>
  readonly #child: ChildProcessWithoutNullStreams
  #hasEnded = false
  #console = ''
  #readLength = 0

  /** The process ends also when the test run is killed. */
  constructor(namespace: string, argv: readonly string[]) {
    this.#child = spawn('setpriv', ['--pdeathsig', 'KILL', ...inNamespace(namespace, argv)])
    this.ended = once(this.#child, 'close').then(() => {
      this.#hasEnded = true
    })
    // A write fails if the process has ended, which the next read reports.
    this.#child.stdin.on('error', () => {})
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#console += text.replaceAll('\r', '')
      })
    }
  }

  /** All output of QEMU, the kernel and its first process. */
  get console(): string {
    return this.#console
  }

  writeLine(line: string): void {
    this.#child.stdin.write(`${line}\n`)
  }

  /** Waits for a match in the output after the previous match. @throws Error with that output, at once if the guest ends */
  async readUntil(pattern: RegExp, activity: string): Promise<RegExpExecArray> {
    const deadline = performance.now() + GUEST_LIMIT_MS
    for (;;) {
      const unread = this.#console.slice(this.#readLength)
      const match = pattern.exec(unread)
      if (match !== null) {
        this.#readLength += match.index + match[0].length
        return match
      }
      if (this.#hasEnded) throw this.endedDuring(activity)
      if (performance.now() > deadline) throw new Error(`${activity} did not end in the guest:\n${unread}`)
      await pause(20)
    }
  }

  /** Returns the error for an unexpected end, such as a panic. */
  endedDuring(activity: string): Error {
    return new Error(`the guest ended during ${activity}; its console:\n${this.#console.slice(this.#readLength)}`)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.ended
  }
}

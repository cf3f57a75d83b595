// The console of a guest, on which its first process runs one line of shell after the other.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished, vi } from 'vitest'

/** Longest wait for the boot or for a command: the processor may be emulated. */
export const GUEST_LIMIT_MS = 300_000
/** Ends the output of the boot and of each command, followed by the exit code. */
const END = '@@end'

/** The last lines of a guest's first process. They report the exit code of the line before them, and then take commands. */
export const SERVE_CONSOLE = `printf '\\n${END} %s\\n' $?
while read -r line; do sh -c "$line" </dev/null 2>&1; printf '\\n${END} %s\\n' $?; done
`

export interface ConsoleResult {
  readonly exitCode: number
  /** Standard output and standard error. */
  readonly output: string
}

export class GuestConsole {
  readonly #machine: ChildProcessWithoutNullStreams
  #text = ''

  private constructor(argv: readonly string[]) {
    this.#machine = spawn(argv[0]!, argv.slice(1))
    const ended = once(this.#machine, 'close')
    for (const stream of [this.#machine.stdout, this.#machine.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#text += text.replaceAll('\r', '')
      })
    }
    onTestFinished(async () => {
      this.#machine.kill('SIGKILL')
      await ended
    })
  }

  /** Starts a program whose standard streams are the console. Call inside a test, at whose end it is killed. */
  static async boot(argv: readonly string[]): Promise<GuestConsole> {
    const guest = new GuestConsole(argv)
    const { exitCode, output } = await guest.#result('the boot')
    if (exitCode !== 0) throw new Error(`the boot of the guest failed: ${output}`)
    return guest
  }

  /** Runs one line in the guest's shell. */
  attempt(line: string): Promise<ConsoleResult> {
    this.#machine.stdin.write(`${line}\n`)
    return this.#result(line)
  }

  /** Runs one line in the guest's shell, and returns what it has printed. @throws Error if it fails */
  async run(line: string): Promise<string> {
    const { exitCode, output } = await this.attempt(line)
    if (exitCode !== 0) throw new Error(`${line} failed in the guest: ${output}`)
    return output
  }

  async #result(what: string): Promise<ConsoleResult> {
    const ending = new RegExp(`^${END} (\\d+)\\n`, 'm')
    const isOver = () => ending.test(this.#text) || this.#machine.exitCode !== null
    await vi.waitUntil(isOver, { timeout: GUEST_LIMIT_MS, interval: 20 }).catch((cause) => {
      throw new Error(`${what} did not end in the guest: ${this.#text}`, { cause })
    })
    const [output = '', exitCode] = this.#text.split(ending)
    this.#text = ''
    if (exitCode === undefined) throw new Error(`the guest ended during ${what}: ${output}`)
    return { exitCode: Number(exitCode), output: output.trim() }
  }
}

// The console of a guest, on which its first process runs one line of shell after the other.
import { onTestFinished } from 'vitest'
import { MachineProcess } from '../guests/machine-process.ts'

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
  readonly #machine: MachineProcess

  private constructor(machine: MachineProcess) {
    this.#machine = machine
    onTestFinished(() => machine.kill())
  }

  /** Starts a program whose standard streams are the console. Call inside a test, at whose end it is killed. */
  static async boot(namespace: string, argv: readonly string[]): Promise<GuestConsole> {
    const guest = new GuestConsole(new MachineProcess(namespace, argv))
    const { exitCode, output } = await guest.#result('the boot')
    if (exitCode !== 0) throw new Error(`the boot of the guest failed: ${output}`)
    return guest
  }

  /** Runs one line in the guest's shell. */
  attempt(line: string): Promise<ConsoleResult> {
    this.#machine.writeLine(line)
    return this.#result(line)
  }

  /** Runs one line in the guest's shell, and returns what it has printed. @throws Error if it fails */
  async run(line: string): Promise<string> {
    const { exitCode, output } = await this.attempt(line)
    if (exitCode !== 0) throw new Error(`${line} failed in the guest: ${output}`)
    return output
  }

  async #result(activity: string): Promise<ConsoleResult> {
    const ending = await this.#machine.readUntil(new RegExp(`^${END} (\\d+)\\n`, 'm'), activity)
    return { exitCode: Number(ending[1]), output: ending.input.slice(0, ending.index).trim() }
  }
}

// The process that runs this machine's side of the small packets and the round trips: src/bench/load/resident.native.ts.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { createInterface } from 'node:readline'
import { FlanneletteError } from '../../base/errors.ts'
import { firstLine, type InNamespace } from '../../host/command.ts'
import { namespacesDirectory } from '../../host/user-namespace.ts'
import { asLoad, type EndResponder, loadProgram } from '../../learn/lab/responders.ts'

interface Started {
  readonly child: ChildProcessWithoutNullStreams
  readonly lines: AsyncIterator<string>
  /** Resolves with its standard error. */
  readonly ended: Promise<string>
}

/** The command line of blast or requests, as it would be started alone. */
type LoadCommand = readonly (string | number)[]

const START_LIMIT_MS = 60_000
/** In addition to the length of a job. */
const RESPONSE_LIMIT_MS = 15_000

export class ResidentLoad {
  readonly #signal: AbortSignal
  #started: Started | null = null

  constructor(signal: AbortSignal) {
    this.#signal = signal
  }

  /** Starts the process unless it runs, so also after a job that has failed. @throws FlanneletteError `host-command` */
  async prepare(): Promise<void> {
    if (this.#started !== null) return
    const [program = '', ...words] = asLoad([process.execPath, ...loadProgram('resident')])
    const child = spawn(program, words)
    const errors: string[] = []
    child.on('error', ({ message }) => errors.push(message))
    child.stderr.on('data', (text: Buffer) => errors.push(String(text)))
    child.stdin.on('error', () => {})
    const ended = new Promise<string>((resolve) => child.on('close', () => resolve(errors.join(''))))
    this.#started = { child, ended, lines: createInterface({ input: child.stdout })[Symbol.asyncIterator]() }
    await this.#exchange('', 'the start of the load generator', START_LIMIT_MS)
  }

  /** Resolves with the first line that the program prints. @throws FlanneletteError `host-command` */
  async run({ namespace }: InNamespace, seconds: number, [_node, _script, ...words]: LoadCommand): Promise<string> {
    await this.prepare()
    const job = words.map(String)
    const place = namespace === undefined ? '/proc/self/ns/net' : `${namespacesDirectory()}/${namespace}`
    return this.#exchange(JSON.stringify([place, ...job]), `\`${job.join(' ')}\``, 2000 * seconds + RESPONSE_LIMIT_MS)
  }

  /** Resolves when the server listens. It must end before the next job. @throws FlanneletteError `host-command` */
  async serve(where: InNamespace, command: LoadCommand): Promise<EndResponder> {
    await this.run(where, 0, command)
    return () => this.#exchange('', 'the receiver of the load', RESPONSE_LIMIT_MS)
  }

  /** Resolves with the errors that the process has printed. */
  async stop(): Promise<string> {
    const started = this.#started
    this.#started = null
    started?.child.kill('SIGKILL')
    return started?.ended ?? ''
  }

  async #exchange(line: string, what: string, limitMs: number): Promise<string> {
    const kill = () => this.#started?.child.kill('SIGKILL')
    const limit = setTimeout(kill, limitMs)
    const listener = addAbortListener(this.#signal, kill)
    this.#started?.child.stdin.write(`${line}\n`)
    const response = await this.#started?.lines.next()
    clearTimeout(limit)
    listener[Symbol.dispose]()
    if (response?.value !== undefined) return response.value
    throw new FlanneletteError(
      'host-command',
      `${what} failed: ${firstLine(await this.stop()) || 'no response in time'}`,
    )
  }
}

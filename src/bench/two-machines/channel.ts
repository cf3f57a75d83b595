// The control connection between the two machines: lines of text, and a heartbeat that shows when the other side has vanished.
import { addAbortListener } from 'node:events'
import type { Socket } from 'node:net'
import { FlanneletteError } from '../../base/errors.ts'

/** Until the heartbeat starts. */
const HANDSHAKE_LIMIT_MS = 20_000
const HEARTBEAT_MS = 1000
/** How long an end waits for the other one to close its side. */
const CLOSE_LIMIT_MS = 5000
const MAX_UNREAD_CHARACTERS = 16_384

export class ControlChannel {
  readonly #socket: Socket
  readonly #peer: string
  readonly #ended = new AbortController()
  readonly #closed: Promise<unknown>
  #unread = ''
  #wakeReader = () => {}
  #deadline: NodeJS.Timeout
  #heartbeat: NodeJS.Timeout | undefined

  /** @param peer the other side, as messages name it */
  constructor(socket: Socket, peer: string, signal: AbortSignal) {
    this.#socket = socket
    this.#peer = peer
    this.#deadline = this.#giveUpAfter(HANDSHAKE_LIMIT_MS)
    const listener = addAbortListener(signal, () => this.#end(signal.reason))
    this.#closed = new Promise((resolve) => socket.on('close', resolve)).then(() => listener[Symbol.dispose]())
    socket.setNoDelay().setEncoding('utf8')
    socket.on('data', (text: string) => this.#onData(text))
    for (const event of ['end', 'error', 'close']) socket.on(event, () => this.#lose('has closed the connection'))
  }

  /** Fires with the reason for which no further line will arrive. */
  get signal(): AbortSignal {
    return this.#ended.signal
  }

  send(line: string): void {
    if (this.#socket.writable) this.#socket.write(`${line}\n`)
  }

  /** Resolves with the next line, for one reader at a time. @throws the reason of `signal` */
  async receive(): Promise<string> {
    while (!this.#unread.includes('\n')) {
      this.signal.throwIfAborted()
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve
      })
    }
    const end = this.#unread.indexOf('\n')
    const line = this.#unread.slice(0, end)
    this.#unread = this.#unread.slice(end).trimStart()
    return line
  }

  /** Sends an empty line every second, and gives the other side up when it is silent for so long. */
  startHeartbeat(silenceLimitMs: number): void {
    this.signal.throwIfAborted()
    clearTimeout(this.#deadline)
    this.#deadline = this.#giveUpAfter(silenceLimitMs)
    this.#heartbeat = setInterval(() => this.send(''), HEARTBEAT_MS)
  }

  /** Resolves when the other side has closed too, or has had time for that. */
  async close(): Promise<void> {
    const limit = setTimeout(() => this.#socket.destroy(), CLOSE_LIMIT_MS)
    this.#socket.end()
    await this.#closed
    clearTimeout(limit)
  }

  #onData(text: string): void {
    if (this.signal.aborted) return
    if (this.#heartbeat !== undefined) this.#deadline.refresh()
    this.#unread = (this.#unread + text).trimStart()
    if (this.#unread.length > MAX_UNREAD_CHARACTERS)
      this.#lose(`has sent more than ${MAX_UNREAD_CHARACTERS} characters`)
    this.#wakeReader()
  }

  #giveUpAfter(limitMs: number): NodeJS.Timeout {
    return setTimeout(() => {
      this.#lose(`has not responded for ${limitMs / 1000} s`)
      this.#socket.destroy()
    }, limitMs)
  }

  #lose(what: string): void {
    const remedy =
      'The benchmark has stopped. Read the output on the other machine, and then start the benchmark again.'
    this.#end(new FlanneletteError('host-command', `${this.#peer} ${what}`, { remedy }))
  }

  #end(reason: unknown): void {
    clearTimeout(this.#deadline)
    clearInterval(this.#heartbeat)
    this.#ended.abort(reason)
    this.#wakeReader()
  }
}

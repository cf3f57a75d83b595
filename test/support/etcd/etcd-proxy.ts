// A proxy between a store and its etcd that tests can cut, stall and restore, and that knows when no bytes move.
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

/**
 * The proxy is quiet after so many checks without a byte between them. Checks are counted instead of time, because a process
 * that gets no time does not read what has arrived.
 */
const QUIET_CHECKS = 7
const CHECK_INTERVAL_MS = 5

export class EtcdProxy {
  readonly #target: number
  readonly #sockets = new Set<Socket>()
  #server: Server | null = null
  #port = 0
  #moved = false
  #stalled = new Set<Socket>()
  /** Connections made so far. */
  connections = 0

  private constructor(target: number) {
    this.#target = target
  }

  /** To a port of loopback. */
  static async open(target: number): Promise<EtcdProxy> {
    const proxy = new EtcdProxy(target)
    proxy.#listen()
    await once(proxy.#server!, 'listening')
    proxy.#port = (proxy.#server!.address() as { port: number }).port
    return proxy
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}`
  }

  /** Breaks every connection; new ones are refused. */
  cut(): void {
    this.#server?.close()
    this.#server = null
    this.breakConnections()
  }

  /** Breaks every connection; new ones succeed. */
  breakConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#sockets.clear()
  }

  join(): void {
    if (this.#server === null) this.#listen()
  }

  /** Passes no more bytes on the present connections, which stay open. */
  stall(): void {
    this.#stalled = new Set(this.#sockets)
  }

  /** Resolves when no bytes have moved for a while. */
  async quiet(): Promise<void> {
    for (let checks = 0; checks < QUIET_CHECKS; checks++) {
      this.#moved = false
      await new Promise((resolve) => setTimeout(resolve, CHECK_INTERVAL_MS))
      if (this.#moved) checks = -1
    }
  }

  #listen(): void {
    this.#server = createServer((near) => {
      this.connections++
      this.#moved = true
      const far = connect(this.#target, '127.0.0.1')
      this.#pass(near, far)
      this.#pass(far, near)
    })
    this.#server.on('error', () => {})
    this.#server.listen(this.#port, '127.0.0.1')
  }

  #pass(from: Socket, to: Socket): void {
    this.#sockets.add(from)
    from.setNoDelay(true)
    from.on('data', (bytes) => {
      this.#moved = true
      if (!this.#stalled.has(from)) to.write(bytes)
    })
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      to.destroy()
    })
  }
}

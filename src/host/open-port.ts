// Tells whether a program listens at a TCP port. The kernel accepts a connection also for a program that is too busy to respond.
import { connect } from 'node:net'

export function acceptsConnection(host: string, port: number, limitMs: number): Promise<boolean> {
  const socket = connect({ host, port })
  const outcome = new Promise<boolean>((resolve) => {
    socket.on('connect', () => resolve(true))
    socket.on('error', () => resolve(false))
    // After a stall of this process, timers run before the responses that have arrived meanwhile are read.
    socket.setTimeout(limitMs, () => setImmediate(resolve, false))
  })
  return outcome.finally(() => socket.destroy())
}

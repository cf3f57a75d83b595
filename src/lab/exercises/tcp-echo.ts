// Tests TCP between members of a lab by the echo of a number of bytes. iperf3 stops after a time, and on a busy machine
// may report no bytes for a path that works. Each end is a Node process in the member's namespace.
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { FlanneletteError } from '../../base/errors.ts'
import { inNamespace, run } from '../../host/command.ts'
import type { Endpoint } from '../ping.ts'

/** Prints its port. Ends with its standard input, and so also when its parent is killed. */
const SERVER = `
  const server = net.createServer((socket) => socket.on('error', () => {}).pipe(socket))
  server.listen(0, () => console.log(String(server.address().port)))
  process.stdin.resume().on('end', () => process.exit())`

/** Prints the number of bytes that came back. Its time limit does not include the start of the process. */
const CLIENT = `
  const { host, port, bytes, waitMs } = JSON.parse(process.argv[1])
  const socket = net.connect({ host, port, timeout: waitMs }).resume().end(Buffer.alloc(bytes))
  socket.on('error', () => {}).on('timeout', () => socket.destroy())
  socket.on('close', () => console.log(String(socket.bytesRead)))`

/**
 * Returns whether `bytes` reach `to` and come back, with no silence longer than `waitMs`.
 * @throws FlanneletteError `host-command` if an end cannot run
 */
export async function tcpEcho(from: Endpoint, to: Endpoint, bytes: number, waitMs: number): Promise<boolean> {
  const [program = '', ...words] = inNamespace(to.namespace, [process.execPath, '-e', SERVER])
  const server = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] }).on('error', () => {})
  try {
    for await (const port of createInterface(server.stdout)) {
      const argv = [process.execPath, '-e', CLIENT, JSON.stringify({ host: to.address, port, bytes, waitMs })]
      return Number(await run(argv, { namespace: from.namespace })) === bytes
    }
    throw new FlanneletteError('host-command', `cannot start a TCP server in ${to.name}`)
  } finally {
    server.kill()
  }
}

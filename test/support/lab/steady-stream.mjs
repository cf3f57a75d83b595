// One TCP stream as fast as it goes, as programs for two hosts:
//
//   steady-stream receive PORT     prints `listening`, and at the end the bytes and the longest stall in milliseconds as JSON
//   steady-stream send PORT HOST   sends until its standard input ends
import { once } from 'node:events'
import { connect, createServer } from 'node:net'

const [verb, port, host] = process.argv.slice(2)

async function receive() {
  const server = createServer().listen(Number(port), () => console.log('listening'))
  const [socket] = await once(server, 'connection')
  server.close()
  const seen = { bytes: 0, stallMs: 0 }
  let last = performance.now()
  for await (const chunk of socket) {
    seen.bytes += chunk.length
    seen.stallMs = Math.max(seen.stallMs, performance.now() - last)
    last = performance.now()
  }
  console.log(JSON.stringify(seen))
}

async function send() {
  const socket = connect(Number(port), host)
  const chunk = Buffer.alloc(1 << 20)
  process.stdin.resume()
  while (!process.stdin.readableEnded) await new Promise((resolve) => socket.write(chunk, () => setImmediate(resolve)))
  socket.end()
}

await (verb === 'receive' ? receive() : send())

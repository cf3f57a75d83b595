// One TCP stream of 8 KiB every 10 ms, as programs for two pods. Each line of their output is one number.
//
//   paced-stream receive          prints its port, 0 at the first data, and at the end the longest stall in milliseconds
//   paced-stream send HOST PORT   sends until its standard input ends, and prints the segments that it has retransmitted
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

const INTERVAL_MS = 10
const CHUNK = Buffer.alloc(8192)

async function receive() {
  const server = createServer().listen(0, () => console.log(server.address().port))
  const [socket] = await once(server, 'connection')
  server.close()
  let stallMs = 0
  let last
  const arrived = () => {
    if (last === undefined) console.log(0)
    else stallMs = Math.max(stallMs, performance.now() - last)
    last = performance.now()
  }
  await once(socket.on('data', arrived), 'end')
  arrived()
  console.log(stallMs)
}

async function send(host, port) {
  const socket = connect({ host, port: Number(port), noDelay: true }).resume()
  await once(socket, 'connect')
  const before = retransmittedSegments()
  process.stdin.resume()
  while (!process.stdin.readableEnded) {
    if (socket.writableLength === 0) socket.write(CHUNK)
    await pause(INTERVAL_MS)
  }
  await once(socket.end(), 'close')
  console.log(retransmittedSegments() - before)
}

/** Counts for the whole network namespace, in both address families. */
function retransmittedSegments() {
  const [names, values] = readFileSync('/proc/net/snmp', 'utf8').match(/^Tcp: .*/gm)
  return Number(values.split(' ')[names.split(' ').indexOf('RetransSegs')])
}

const [verb, ...words] = process.argv.slice(2)
await (verb === 'receive' ? receive() : send(...words))

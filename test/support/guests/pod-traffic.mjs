// The programs of a pod in a guest. test/support/boards/cards/traffic.ts is the other end, and does all the checking.
//
//   pod-traffic echo                   prints `listening`. Port 7000 returns what arrives over TCP or UDP. UDP port 7001 returns
//                                      each datagram of 1,200 bytes 20 times in one segmented send, as a QUIC server would
//   pod-traffic flood HOST PORT SECONDS   sends datagrams of 60 kB from 12 sockets, at about 60 Mbit/s
//
// Plain JavaScript, because the guest runs it without a build.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import * as libc from '../../../dist/dataplane/io/linux/libc.js'
import { AF_INET, socketAddress } from '../../../dist/dataplane/io/linux/message-header.js'

const ECHO_PORT = 7000
const SEGMENTS_PORT = 7001
const SEGMENT_BYTES = 1200
const SEGMENTS = 20
const FLOOD_SOCKETS = 12
const FLOOD_INTERVAL_MS = 100
const SOCK_DGRAM = 2
const SOL_UDP = 17
const UDP_SEGMENT = 103

/** A send may fail while a test changes the network. The other end repeats its request. */
const ignore = () => {}

async function echo() {
  const tcp = createServer((socket) => socket.on('error', ignore).pipe(socket)).listen(ECHO_PORT, '0.0.0.0')

  const udp = createSocket('udp4').bind(ECHO_PORT)
  udp.on('message', (data, { address, port }) => udp.send(data, port, address, ignore))

  const fd = libc.socket(AF_INET, SOCK_DGRAM, 0)
  libc.bind(fd, socketAddress(0, SEGMENTS_PORT))
  if (libc.setsockopt(fd, SOL_UDP, UDP_SEGMENT, SEGMENT_BYTES) < 0) throw new Error('the kernel lacks UDP_SEGMENT')
  const segmenting = createSocket('udp4').bind({ fd })
  segmenting.on('message', (data, { address, port }) => {
    segmenting.send(Array(SEGMENTS).fill(data), port, address, ignore)
  })

  await once(tcp, 'listening')
  console.log('listening')
}

async function flood(host, port, seconds) {
  const datagram = Buffer.alloc(60_000)
  const sockets = Array.from({ length: FLOOD_SOCKETS }, () => createSocket('udp4').on('error', ignore))
  for (const socket of sockets) {
    socket.connect(port, host)
    await once(socket, 'connect')
  }
  const endMs = performance.now() + 1000 * seconds
  while (performance.now() < endMs) {
    for (const socket of sockets) socket.send(datagram, ignore)
    await pause(FLOOD_INTERVAL_MS)
  }
  for (const socket of sockets) socket.close()
}

const [verb, host, port, seconds] = process.argv.slice(2)
await (verb === 'echo' ? echo() : flood(host, Number(port), Number(seconds)))

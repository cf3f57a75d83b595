// The two ends of a load, as a program: `traffic.js send|receive PLAN`. The sender runs in the pod, and the receiver at the peers.
// The receiver prints its figures as JSON. Both read the same clock, so a datagram shows its one-way delay.
import { createSocket } from 'node:dgram'
import { connect, createServer, type Socket, type TcpNetConnectOpts } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { median } from '../median.ts'
import { POD_ADDRESS, subnetOf, underlayOf } from './addresses.ts'
import type { Load } from './loads.ts'

/** Times are those of CLOCK_MONOTONIC. The load begins at `startMs`, and what arrives from `fromMs` to `endMs` counts. */
export interface Plan extends Load {
  readonly startMs: number
  readonly fromMs: number
  readonly endMs: number
}

const PORTS = { upload: 5001, other: 5002, reply: 5003, ping: 5004, flood: 5005, video: 5006, post: 5007 } as const
const DATAGRAM_BYTES = 1380
const FRAMES_PER_SECOND = 30
const KEY_FRAME_SIZE = 5
const PING_MS = 20
const POST_BYTES = 12_000
/** The destination ports of a scan. */
const SCANNED = { first: 10_000, count: 20_000 } as const
const UPLOAD_DATA = Buffer.alloc(256 * 1024)

const plan = JSON.parse(process.argv[3]!) as Plan
const nowMs = () => Number(process.hrtime.bigint()) / 1e6
const counts = () => nowMs() >= plan.fromMs
const megabitsOf = (bytes: number) => bytes / 125 / (plan.endMs - plan.fromMs)
/** The other end resets its connections when it exits. */
const ignoringErrors = (socket: Socket) => socket.on('error', () => {})

/** On a busy machine the other end may start late. */
function connectOnceListening(options: TcpNetConnectOpts, onConnected: (socket: Socket) => void): void {
  const socket = connect(options, () => onConnected(socket))
  socket.on('error', ({ code }: NodeJS.ErrnoException) => {
    if (code === 'ECONNREFUSED') setTimeout(connectOnceListening, 100, options, onConnected)
  })
}

function upload(socket: Socket): void {
  socket.write(UPLOAD_DATA, (error) => error ?? upload(socket))
}

/** Every `intervalMs`, sends as many datagrams as `dueAfter` the time since the start demands. Each has its time and its serial. */
function stream(port: number, bytes: number, intervalMs: number, dueAfter: (elapsedMs: number) => number): void {
  const socket = createSocket('udp4')
  let sent = 0
  const send = () => {
    for (const due = dueAfter(nowMs() - plan.startMs); sent < due; sent++) {
      const datagram = Buffer.allocUnsafe(bytes)
      datagram.writeDoubleBE(nowMs(), 0)
      datagram.writeUInt32BE(sent, 8)
      socket.send(datagram)
    }
  }
  socket.on('error', () => {})
  socket.connect(port, subnetOf(0), () => setInterval(send, intervalMs))
}

function scan(megabits: number): void {
  const socket = createSocket('udp4')
  const datagram = Buffer.alloc(DATAGRAM_BYTES)
  let sent = 0
  setInterval(() => {
    for (const due = ((nowMs() - plan.startMs) * megabits * 125) / DATAGRAM_BYTES; sent < due; sent++) {
      socket.send(datagram, SCANNED.first + (sent % SCANNED.count), subnetOf(0))
    }
  }, 2)
}

function post(): void {
  connectOnceListening({ host: subnetOf(0), port: PORTS.post }, (socket) => {
    socket.end(UPLOAD_DATA.subarray(0, POST_BYTES)).resume().once('close', post)
  })
}

function videoDatagrams(megabits: number, elapsedMs: number): number {
  const frames = Math.ceil((elapsedMs * FRAMES_PER_SECOND) / 1000)
  const sizes = frames + (KEY_FRAME_SIZE - 1) * Math.ceil(frames / FRAMES_PER_SECOND)
  return (sizes * megabits * 125_000) / (FRAMES_PER_SECOND + KEY_FRAME_SIZE - 1) / DATAGRAM_BYTES
}

async function send(): Promise<void> {
  const { uploads = 0, otherUploads = 0, peers = 1, flood, video, replyBytes = 0 } = plan
  const reply = Buffer.alloc(replyBytes)
  createServer({ noDelay: true }, (socket) => ignoringErrors(socket).on('data', () => socket.write(reply))).listen(
    PORTS.reply,
  )
  await pause(plan.startMs - nowMs())
  for (let index = 0; index < uploads; index++)
    connectOnceListening({ host: subnetOf(index % peers), port: PORTS.upload }, upload)
  for (let index = 0; index < otherUploads; index++)
    connectOnceListening({ host: underlayOf(0), port: PORTS.other }, upload)
  stream(PORTS.ping, 56, PING_MS, (elapsedMs) => elapsedMs / PING_MS)
  if (flood) stream(PORTS.flood, DATAGRAM_BYTES, 1, (elapsedMs) => (elapsedMs * flood * 125) / DATAGRAM_BYTES)
  if (video) stream(PORTS.video, DATAGRAM_BYTES, 5, (elapsedMs) => videoDatagrams(video, elapsedMs))
  if (plan.scan) scan(plan.scan)
  for (let index = 0; index < (plan.posters ?? 0); index++) post()
  await pause(plan.endMs - nowMs())
}

/** Returns a list that gets the bytes of each connection, its longest pause, and the time of its last data. */
function receiveUploads(port: number) {
  const connections: { bytes: number; pauseMs: number; lastMs: number }[] = []
  const accept = (socket: Socket) => {
    const connection = { bytes: 0, pauseMs: 0, lastMs: plan.fromMs }
    connections.push(connection)
    ignoringErrors(socket).on('data', ({ length }) => {
      if (!counts()) return
      connection.bytes += length
      connection.pauseMs = Math.max(connection.pauseMs, nowMs() - connection.lastMs)
      connection.lastMs = nowMs()
    })
  }
  createServer(accept).listen(port)
  return connections
}

function receiveStream(port: number) {
  const result = { delaysMs: [] as number[], bytes: 0, lostShare: 1 }
  let firstSerial: number | undefined
  const socket = createSocket({ type: 'udp4', recvBufferSize: 2 ** 22 }, (datagram) => {
    if (!counts()) return
    const serial = datagram.readUInt32BE(8)
    firstSerial ??= serial
    result.delaysMs.push(nowMs() - datagram.readDoubleBE(0))
    result.bytes += datagram.length
    result.lostShare = 1 - result.delaysMs.length / (serial - firstSerial + 1)
  })
  socket.bind(port)
  return result
}

/** Adds the time of each reply to `timesMs`. */
function fetchReplies(socket: Socket, timesMs: number[]): void {
  let askedMs = 0
  let missingBytes = 0
  const ask = () => {
    askedMs = nowMs()
    missingBytes = plan.replyBytes!
    socket.write('?')
  }
  ask()
  socket.on('data', ({ length }) => {
    missingBytes -= length
    if (missingBytes > 0) return
    if (counts()) timesMs.push(nowMs() - askedMs)
    if (plan.pauseMs) setTimeout(ask, plan.pauseMs)
    else ask()
  })
}

/** If nothing has arrived, the delay is at least the time of the measurement. */
function percentile(timesMs: readonly number[], share: number): number {
  return timesMs.toSorted((a, b) => a - b)[Math.floor(share * timesMs.length)] ?? plan.endMs - plan.fromMs
}

async function receive(): Promise<void> {
  const { uploads = 0, clients = 0 } = plan
  const transfers = receiveUploads(PORTS.upload)
  const posts = receiveUploads(PORTS.post)
  receiveUploads(PORTS.other)
  const [ping, flood, video] = [receiveStream(PORTS.ping), receiveStream(PORTS.flood), receiveStream(PORTS.video)]
  const repliesMs: number[] = []
  await pause(plan.startMs - nowMs())
  const server = { host: POD_ADDRESS, port: PORTS.reply, localAddress: subnetOf(0), noDelay: true }
  for (let client = 0; client < clients; client++)
    connectOnceListening(server, (socket) => fetchReplies(socket, repliesMs))
  await pause(plan.endMs - nowMs())

  const uploaded = transfers.map(({ bytes }) => bytes)
  const pausesMs = transfers.map(({ pauseMs, lastMs }) => Math.max(pauseMs, plan.endMs - lastMs))
  const figures: Record<string, number> = { 'ping, ms': percentile(ping.delaysMs, 0.5) }
  if (uploads > 0) figures['TCP, Mbit/s'] = megabitsOf(uploaded.reduce((sum, bytes) => sum + bytes, 0))
  if (uploads > 1)
    figures['slowest/median'] = uploaded.length < uploads ? 0 : Math.min(...uploaded) / (median(uploaded) || 1)
  if (plan.scan || plan.posters) figures['longest pause, ms'] = Math.max(...pausesMs)
  if (plan.posters) figures['posts, Mbit/s'] = megabitsOf(posts.reduce((sum, { bytes }) => sum + bytes, 0))
  if (plan.flood) figures['flood, Mbit/s'] = megabitsOf(flood.bytes)
  if (plan.video) figures['video, ms'] = percentile(video.delaysMs, 0.5)
  if (plan.video) figures['video p95, ms'] = percentile(video.delaysMs, 0.95)
  if (plan.video) figures['video lost, %'] = 100 * video.lostShare
  if (clients > 0) figures['replies/s'] = (1000 * repliesMs.length) / (plan.endMs - plan.fromMs)
  if (clients > 0) figures['reply p95, ms'] = percentile(repliesMs, 0.95)
  console.log(JSON.stringify(figures))
}

await (process.argv[2] === 'send' ? send() : receive())
process.exit()

// Congestion signals of two daemons on the real kernel: beside a ping, TCP streams that keep the queues filled are marked
// or lose packets, and every byte arrives.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { expect, onTestFinished, test } from 'vitest'
import { enterNetwork, inNetwork } from '../../support/host/namespace-socket.ts'
import { type RunningDaemon, runDaemons, twoHosts } from '../../support/lab/daemon-under-test.ts'
import { SteadyPing } from '../../support/lab/steady-ping.ts'

const PORT = 5000
const STREAMS = 16
/** Each stream repeats these bytes. Their number is a prime, so that no lost or doubled segment goes unnoticed. */
const PATTERN = randomBytes(262_147)
const UNTIL_SIGNALLED = { timeout: 40_000, interval: 50 }
/** With one call for each datagram, the sending daemon is much slower than the streams, however fast the machine is. */
const SLOW_SENDS = ['--udp-gso', 'off', '--tunnel-gso=false']

async function openIn<T>(namespace: string, open: () => Promise<T>): Promise<T> {
  const leave = enterNetwork(namespace)
  try {
    return await open()
  } finally {
    leave()
  }
}

/** Resolves with the number of bytes that have arrived. @throws Error if one of them is not that of the pattern */
async function receivePattern(socket: Socket): Promise<number> {
  const twice = Buffer.concat([PATTERN, PATTERN])
  let bytes = 0
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    const offset = bytes % PATTERN.length
    if (!chunk.equals(twice.subarray(offset, offset + chunk.length))) throw new Error(`damage after ${bytes} bytes`)
    bytes += chunk.length
  }
  return bytes
}

/** Starts the streams. The returned function ends them, and checks what has arrived. */
async function startStreams(from: string, to: string, address: string): Promise<() => Promise<void>> {
  const server = createServer()
  onTestFinished(() => void server.close())
  await openIn(to, () => once(server.listen(PORT, address), 'listening'))
  let isSending = true
  function* repeatPattern(): Generator<Buffer> {
    while (isSending) yield PATTERN
  }
  const pairs: { sender: Socket; receiver: Socket }[] = []
  for (let stream = 0; stream < STREAMS; stream++) {
    const pair = await openIn(from, async () => {
      const sender = connect(PORT, address)
      onTestFinished(() => void sender.destroy())
      const [[receiver]] = await Promise.all([once(server, 'connection'), once(sender, 'connect')])
      onTestFinished(() => void receiver.destroy())
      return { sender, receiver: receiver as Socket }
    })
    pairs.push(pair)
  }
  server.close()
  const outcomes = Promise.allSettled(
    pairs.map(async ({ sender, receiver }) => {
      const source = Readable.from(repeatPattern(), { objectMode: false })
      const [receivedBytes] = await Promise.all([receivePattern(receiver), pipeline(source, sender)])
      expect(receivedBytes).toBe(sender.bytesWritten)
    }),
  )
  return async () => {
    isSending = false
    expect((await outcomes).filter(({ status }) => status === 'rejected')).toEqual([])
  }
}

/** Reads a counter of the group TcpExt, which has one line of names and one of values. */
function readTcpCounter(namespace: string, name: string): number {
  const netstat = inNetwork(namespace, () => readFileSync('/proc/thread-self/net/netstat', 'latin1'))
  const [names, values] = netstat.match(/^TcpExt:.*/gm)!.map((line) => line.split(' '))
  return Number(values![names!.indexOf(name)])
}

function readCounter(daemon: RunningDaemon, name: string): number {
  return daemon.status?.counters[name] ?? 0
}

test('beside a ping, streams without ECN lose packets and streams with ECN are marked, and all arrive intact', async () => {
  const hosts = twoHosts()
  const [near, far] = hosts
  const [sending, receiving] = await runDaemons(hosts, SLOW_SENDS)
  const address = receiving!.overlayAddress
  const setTcp = (name: string, value: string) => {
    for (const { namespace } of hosts) inNetwork(namespace, () => writeFileSync(`/proc/sys/net/ipv4/${name}`, value))
  }
  const drops = () => readCounter(sending!, 'outbound.dropped.standing-queue')
  const marks = () => readCounter(sending!, 'outbound.congestion-marks')
  // Every kernel has Reno, and it fills a queue until it gets a signal.
  setTcp('tcp_congestion_control', 'reno')
  await new SteadyPing(near.namespace, address).nextAnswer()

  setTcp('tcp_ecn', '0')
  const finishWithoutEcn = await startStreams(near.namespace, far.namespace, address)
  await expect.poll(drops, UNTIL_SIGNALLED).toBeGreaterThan(0)
  await finishWithoutEcn()
  expect(marks()).toBe(0)

  setTcp('tcp_ecn', '1')
  const finishWithEcn = await startStreams(near.namespace, far.namespace, address)
  await expect.poll(marks, UNTIL_SIGNALLED).toBeGreaterThan(0)
  // The receiver's kernel has accepted marked packets, and has told the sender.
  await expect.poll(() => readTcpCounter(near.namespace, 'TCPDeliveredCE'), UNTIL_SIGNALLED).toBeGreaterThan(0)
  await finishWithEcn()
})

// Checks that a path loses nothing. The loads have less in flight than any queue holds, so the result is the same on a
// machine that leaves a daemon without the CPU for a while.
import { expect } from 'vitest'
import { run } from '../../../src/host/command.ts'
import type { Endpoint } from '../../../src/learn/lab/ping.ts'
import { LOAD_PORTS, startResponder } from '../../../src/learn/lab/responders.ts'
import { countingBytes } from '../engine/packets.ts'
import { NamespaceSocket } from '../host/namespace-socket.ts'

const PAYLOAD_BYTES = 1400
const SEGMENTS = 6000
/** Not 0, because the receiver's reports of duplicates are incomplete. */
const MAX_LOST_SHARE = 0.05
const UDP_PORT = 7001
const BURSTS = 50
const DATAGRAMS_PER_BURST = 32

/** TCP survives a tunnel that loses merged packets, or those with partial checksums, by sending most segments twice. */
export async function expectFewLostSegments(from: Endpoint, to: Endpoint): Promise<void> {
  const endServer = await startResponder('iperf3-0', to)
  try {
    const before = await lostSegments(from)
    const limits = [`--bytes=${SEGMENTS * PAYLOAD_BYTES}`, '--window=128K']
    const argv = ['iperf3', '-c', to.address, `--port=${LOAD_PORTS.iperf3}`, ...limits]
    await run(argv, { namespace: from.namespace, timeoutMs: 120_000 })
    expect((await lostSegments(from)) - before).toBeLessThan(MAX_LOST_SHARE * SEGMENTS)
  } finally {
    await endServer()
  }
}

/** Counts retransmissions, without those of segments that were only late and so arrived twice (D-SACK, RFC 2883). */
async function lostSegments({ namespace }: Endpoint): Promise<number> {
  const { kernel } = JSON.parse(await run(['nstat', '-aszj'], { namespace }))
  return kernel.TcpRetransSegs - kernel.TcpExtTCPDSACKRecvSegs
}

export async function expectEveryDatagram(from: Endpoint, to: Endpoint): Promise<void> {
  const receiver = NamespaceSocket.udp(to.namespace, { from: [to.address, UDP_PORT] })
  const sender = NamespaceSocket.udp(from.namespace, { to: [to.address, UDP_PORT] })
  const burst = Array(DATAGRAMS_PER_BURST).fill(countingBytes(PAYLOAD_BYTES))
  for (let round = 0; round < BURSTS; round++) {
    for (const datagram of burst) sender.writeNow(datagram)
    expect(await receiver.readMany(burst.length)).toEqual(burst)
  }
}

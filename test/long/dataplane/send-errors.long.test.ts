// Drops by the queue of the underlay interface are counted, and the ICMP errors of a dead peer cost the others nothing.
import { describe, expect, test } from 'vitest'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { PollSet } from '../../../dataplane/io/linux/poll-set.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes, ip, udpPacket } from '../../support/engine/packets.ts'
import {
  FAR_POD,
  HERE,
  makeTuns,
  POD,
  slowLoopback,
  startGroup,
  THERE,
  UNDERLAY_PORT,
} from '../../support/engine/running-worker.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'

const DEAD = { ...THERE, underlay: '127.0.0.3', subnet: '10.244.3.0', mac: THERE.mac + 1 }
const POLL = { timeout: 20_000 }

const toPod = (destination: string, bytes: number) =>
  udpPacket({ source: POD, destination, payload: countingBytes(bytes) })

describe.for([
  ['offload', 4],
  ['offload', 0],
  ['raw', 0],
] as const)('the driver %s with %i sending sockets', ([driver, sourcePorts]) => {
  async function start(context: Parameters<typeof skipWithoutRawSocket>[0]) {
    if (driver === 'raw') skipWithoutRawSocket(context)
    const namespace = ownNamespace()
    execIn(namespace, 'sysctl', '-qw', 'net.ipv6.conf.all.disable_ipv6=1')
    const tunFds = makeTuns(namespace, 1)
    const options = { underlay: ip(HERE.underlay), sourcePorts, driver, settings: { maxSegments: 1 } }
    const { group, socketFds, reports } = await startGroup(namespace, tunFds, options)
    await group.replaceTable([entryFor(THERE), entryFor(DEAD)])
    const host = NamespaceSocket.ipv4(namespace, FAR_POD)
    const peer = NamespaceSocket.udp(namespace, { from: [THERE.underlay, UNDERLAY_PORT] })
    context.onTestFinished(() => [host, peer].forEach((socket) => void socket.close()))
    return { namespace, host, socketFd: socketFds[0]!, reports, counters: group.workers[0]!.counters }
  }

  test('counts the packets that a full qdisc drops', async (context) => {
    const { namespace, host, counters } = await start(context)
    slowLoopback(namespace, '3000', '8kbit')
    for (let sent = 0; sent < 30; sent++) await host.write(toPod(FAR_POD, 1000))
    await expect.poll(() => counters.get('outbound.packets.read'), POLL).toBe(30)
    // tc counts a message twice that sendmmsg(2) skipped without an errno, so the accepted packets are compared.
    const [{ packets, qlen }] = JSON.parse(
      execIn(namespace, 'tc', '-json', '-statistics', 'qdisc', 'show', 'dev', 'lo'),
    )
    const drops = 30 - packets - qlen
    expect(drops).toBeGreaterThan(0)
    expect(counters.dropped('outbound', 'tx-nobufs').packets).toBe(drops)
    expect(counters.get('outbound.packets.passed')).toBe(30 - drops)
  })

  test('loses nothing to the ICMP errors of a dead peer, and has none left to wake it', async (context) => {
    const { namespace, host, counters, socketFd, reports } = await start(context)
    const toDead = NamespaceSocket.ipv4(namespace, '10.244.3.3')
    context.onTestFinished(() => toDead.close())
    for (let sent = 0; sent < 40; sent++) {
      await toDead.write(toPod('10.244.3.3', 100))
      await host.write(toPod(FAR_POD, 100))
    }
    await toDead.write(toPod('10.244.3.3', 100))
    await expect.poll(() => counters.get('outbound.packets.read'), POLL).toBe(81)
    expect(counters.get('outbound.packets.passed')).toBe(81)
    // The kernel has delivered each datagram once: to the peer's socket, or to no port.
    const udp = JSON.parse(execIn(namespace, 'nstat', '-asj', 'UdpNoPorts', 'UdpOutDatagrams')).kernel
    expect(udp.UdpNoPorts).toBe(41)
    if (driver !== 'raw') expect(udp.UdpOutDatagrams).toBe(81)
    const waits = new PollSet(new PacketMemory(65536, libc.addressOf), [socketFd])
    await expect.poll(() => waits.wait(0), POLL).toBe(0)
    expect(reports.filter(({ type }) => type === 'socket-failed')).toEqual([])
  })
})

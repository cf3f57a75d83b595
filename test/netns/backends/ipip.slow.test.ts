// The backend ipip on the userspace dataplane. test/long/backends/ipip.long.test.ts has more, test/guests the kernel's device.
// @module-tag daemon
import { expect, test } from 'vitest'
import { countingBytes, tcpPacket } from '../../support/engine/packets.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import {
  countersOf,
  eventually,
  expectCleanCounters,
  labUnderTest,
  leaseText,
  warningsOf,
} from '../../support/lab/lab-under-test.ts'
import { expectTransfer } from '../../support/lab/transfer.ts'
import { startTrace } from '../../support/trace/running-trace.ts'

const lab = labUnderTest({ name: 'ipip', backend: 'ipip', hosts: 2, pods: 1 })

// This test comes first, because the counters in the status lag behind earlier traffic.
test('segments that wait in the socket are coalesced', async () => {
  const segments = 40
  const payload = countingBytes(1000)
  const addresses = { source: lab().endpoint('pod1.1').address, destination: lab().endpoint('pod2.1').address }
  const sender = NamespaceSocket.ipv4(lab().namespace('pod1.1'), addresses.destination)
  const before = { host1: countersOf(lab(), 'host1'), host2: countersOf(lab(), 'host2') }
  const grown = (host: keyof typeof before, name: string) => countersOf(lab(), host)[name]! - before[host][name]!
  // A receiver that keeps up with the sender has nothing to coalesce.
  const receiver = lab().host('host2').daemonPid!
  process.kill(receiver, 'SIGSTOP')
  try {
    for (let n = 1; n <= segments; n++) {
      await sender.write(tcpPacket({ ...addresses, payload, identification: n, sequence: n * payload.length }))
    }
    await eventually(() => expect(grown('host1', 'outbound.packets.passed')).toBeGreaterThanOrEqual(segments))
  } finally {
    process.kill(receiver, 'SIGCONT')
  }
  await eventually(() => expect(grown('host2', 'inbound.packets.passed')).toBeGreaterThanOrEqual(segments))
  expect(grown('host2', 'inbound.calls.write')).toBeLessThan(segments / 2)
})

test("the lease is flannel's, and a stream arrives intact and without a drop", {
  tags: ['socket-buffers'],
}, async () => {
  expect(leaseText('ipip', '10.244.1.0-24')).toBe('{"PublicIP":"192.168.56.11","PublicIPv6":null,"BackendType":"ipip"}')
  await expectTransfer(lab().endpoint('pod1.1'), lab().endpoint('pod2.1'), 8)
  await eventually(() => {
    const counters = countersOf(lab(), 'host2')
    expect(counters['inbound.bytes.passed']).toBeGreaterThan(8 * 2 ** 20)
    expectCleanCounters(counters)
  })
  expect(warningsOf(lab(), 'host1').filter(({ event }) => event !== 'bridge-netfilter-missing')).toEqual([])
})

test('a trace follows a ping over both hosts, and its filter sees the outer header', async () => {
  const trace = await startTrace('-c 1 --lab ipip --max-delay 30s --outer ip[9]=4 icmp and src host pod1.1')
  await lab().ping('pod1.1', 'pod2.1')
  const { stdout, exitCode } = await trace.ended
  expect(exitCode).toBe(0)
  for (const line of [
    /route +10\.244\.2\.0\/24 via 192\.168\.56\.12 dev flannel\.ipip onlink$/m,
    /outer +192\.168\.56\.11 → 192\.168\.56\.12, IP protocol 4$/m,
    /size +84 \+ 20 IPv4 = 104 bytes$/m,
    /7 send +1 packet, 84 bytes to 192\.168\.56\.12$/m,
    /1 receive +84 bytes from 192\.168\.56\.11$/m,
    /7 tun-write +1 packet, 84 bytes into the TUN$/m,
  ]) {
    expect(stdout).toMatch(line)
  }
})

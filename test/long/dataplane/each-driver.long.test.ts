// One lab for each driver and kind of tunnel: trace, doctor and ping follow its packets, and its hosts get other underlay
// addresses, because each driver holds its sockets in another way.
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { DRIVERS } from '../../../src/config/flag-table.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { askDoctor, askPing } from '../../support/lab/ask-in-host.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'
import { testUnderlayMove } from '../../support/scenarios/underlay-move.ts'
import { readAll } from '../../support/trace/capture-tools.ts'
import { traceResult } from '../../support/trace/running-trace.ts'

const TWO_HOSTS = { hosts: 2, pods: 1 }
const BOTH_MOVE = 'two hosts that change their addresses at once'

/** The default driver has the lab with several workers. */
describe.each(DRIVERS.filter((driver) => driver !== 'offload'))('with --driver %s', (driver) => {
  const lab = labUnderTest({ ...TWO_HOSTS, name: `each${driver}`, daemonArguments: ['--driver', driver] })
  // Trace meets the plain driver in a lab with the udp backend.
  if (driver !== 'plain') {
    testTrace(lab, '= 134')
    testHealthy(lab, 5)
  }
  testUnderlayMove(BOTH_MOVE, lab)
})

describe('with two workers, and pods with IPv6', () => {
  const lab = labUnderTest({ ...TWO_HOSTS, name: 'eachworkers', ipv6: true, daemonArguments: ['--workers', '2'] })
  testTrace(lab, '= 134')
  testHealthy(lab, 6)
  testUnderlayMove(BOTH_MOVE, lab)
})

describe('with the udp backend', () => {
  const lab = labUnderTest({ ...TWO_HOSTS, name: 'eachudp', backend: 'udp' })
  testTrace(lab, '84 + 8 UDP + 20 IPv4 = 112')
  testHealthy(lab, 5)
})

describe('with the udp backend and the plain driver', () => {
  const lab = labUnderTest({
    ...TWO_HOSTS,
    name: 'eachudpplain',
    backend: 'udp',
    daemonArguments: ['--driver', 'plain'],
  })
  testTrace(lab, '= 112')
})

describe('with tunnels over IPv6', () => {
  const lab = labUnderTest({ ...TWO_HOSTS, name: 'each6', kernel: ['host2'], family: 'ipv6' })
  const hosts = 'a userspace and a kernel host that change their addresses at once'
  testUnderlayMove(hosts, lab, { overIpv6: true, andBack: true })
})

/** `size` is what the trace says of the size of a ping on the underlay. */
function testTrace(lab: () => Lab, size: string): void {
  test('trace shows that pings are delivered', async () => {
    const { stdout, stderr } = await traceResult(`--lab ${lab().name} -vv -c 6 icmp`, () =>
      lab().ping('pod1.1', 'pod2.1', { count: 3 }),
    )
    expect(stderr).toContain('6 packets: 6 delivered')
    expect(stdout.match(/7 send|7 tun-write/g)).toHaveLength(12)
    expect(stdout).toContain(size)
  })

  test('a capture has the source port that the receiver saw', async () => {
    const path = `${temporaryDirectory()}/capture`
    const send = () => lab().exec('pod1.1', ['bash', '-c', 'for n in {1..8}; do echo >/dev/udp/10.244.2.2/9; done'])
    await traceResult(`--lab ${lab().name} --pcapng ${path} -c 8 udp port 9`, send)
    const packets = await readAll([readFileSync(path)])
    const portsAt = (name: string) =>
      packets
        .filter(({ interfaceName }) => interfaceName === name)
        .map(({ bytes }) => Buffer.from(bytes).readUInt16BE(34))
        .sort()
    expect(portsAt('host1:eth0')).toHaveLength(8)
    expect(portsAt('host1:eth0')).toEqual(portsAt('host2:eth0'))
  })
}

function testHealthy(lab: () => Lab, steps: number): void {
  test('doctor has no finding, and every step of ping to the peer passes', async () => {
    const { report } = await askDoctor(lab(), 'host1', '--peers', '--strict')
    expect(report).toMatchObject({ healthy: true, warnings: 0, peers: [{ whole: true, fragmented: true }] })
    const { exitCode, verdicts } = await askPing(lab(), 'host1', 'host2', '-c', '1')
    expect([verdicts, exitCode]).toEqual([Array(steps).fill('good').join(' '), 0])
  })
}

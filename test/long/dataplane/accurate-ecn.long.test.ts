// TCP with Accurate ECN, which counts marks in the flags and an option of each segment, is coalesced as other TCP is.
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { openNetwork } from '../../support/differential/compare.ts'
import { runConnections } from '../../support/differential/connections.ts'
import { countersAt } from '../../support/differential/daemons.ts'
import { setNetSysctl } from '../../support/differential/namespaces.ts'
import type { Network } from '../../support/differential/network.ts'
import { ownNamespace } from '../../support/host/own-namespace.ts'

/** Runs a transfer with that `tcp_ecn` in both pods, and returns the packets per write to the server's TUN. */
async function packetsPerWrite(network: Network, tcpEcn: string): Promise<number> {
  for (const { pod } of network.sites) setNetSysctl(pod, 'ipv4/tcp_ecn', tcpEcn)
  const before = await countersAt(network.server)
  const outcome = await runConnections(network, { connections: 1, requests: 1, requestBytes: 32 << 20 })
  expect(outcome).toMatchObject({ delivered: 1, damaged: 0 })
  const after = await countersAt(network.server)
  const growth = (name: string) => after[name]! - before[name]!
  return growth('inbound.packets.passed') / growth('inbound.calls.write')
}

test('a transfer with Accurate ECN arrives intact and coalesced', async (context) => {
  // Linux 6.18 has the other sysctls of Accurate ECN, but refuses the value that turns it on.
  const probe = await attempt(['sh', '-c', 'echo 3 >/proc/sys/net/ipv4/tcp_ecn'], { namespace: ownNamespace() })
  context.skip(probe.exitCode !== 0, 'not applicable: this kernel cannot turn Accurate ECN on')
  const network = await openNetwork({ link: 'fast', hosts: [] }, 'userspace')
  const withoutEcn = await packetsPerWrite(network, '0')
  const withAccurateEcn = await packetsPerWrite(network, '3')
  console.log(`packets per write: ${withoutEcn} without ECN, ${withAccurateEcn} with Accurate ECN`)
  expect(withAccurateEcn).toBeGreaterThan(Math.max(2, withoutEcn / 4))
})

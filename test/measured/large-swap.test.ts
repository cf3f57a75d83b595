// A hundred thousand leases in a store: while the main thread processes them and the table is swapped repeatedly, the worker
// loses no packet. Prints the longest gap.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatMac } from '../../dataplane/wire/address.ts'
import { systemClock } from '../../src/base/clock.ts'
import { silentLog } from '../../src/base/log.ts'
import { PeerUpdates } from '../../src/daemon/node/peer-updates.ts'
import { inNamespace } from '../../src/host/command.ts'
import { makeLease } from '../../src/model/lease/flannel-json.ts'
import type { Lease } from '../../src/model/lease/lease.ts'
import { forwardingEntries } from '../../src/model/lease/peer-vtep.ts'
import { NO_PATHS } from '../../src/model/status/peer-paths.ts'
import { entryFor, VNI } from '../support/engine/engine-pair.ts'
import { FAR_POD, HERE, POD, runningWorkers, THERE, UNDERLAY_PORT } from '../support/engine/running-worker.ts'
import { MemoryLeases } from '../support/host/memory-store.ts'
import { peerLease } from '../support/host/peer-lease.ts'
import { ROOT } from '../support/rules/source-tree.ts'

const LEASES = 100_000
const SWAPS = 8

const NETWORKS = { network: null, ipv6Network: null }

/** Returns leases of /26 subnets in 11.0.0.0/8. */
function manyLeases(): Lease[] {
  const { attributes } = peerLease('11.0.0.0/26', '172.16.0.0', formatMac(THERE.mac))
  return Array.from({ length: LEASES }, (_, node) => {
    const subnet = { address: 0x0b00_0000 + node * 64, length: 26 }
    return makeLease([subnet], { ...attributes, publicIp: 0xac10_0000 + node }, null, 1)
  })
}

test('100,000 leases: no packet is lost while their table is swapped', async () => {
  const { namespace, group } = await runningWorkers(1)
  const clock = systemClock()
  const shared = new MemoryLeases(clock, null)
  const own = { ...peerLease('10.244.1.0/24', HERE.underlay, formatMac(HERE.mac)), expiresAtMs: null }
  // The far node lives on this loopback, at an address that no lease may have.
  const tunnel = { encapsulation: 'vxlan', underlayAddress: 1, networks: [{ family: 'ipv4' }] } as const
  const local = { ...tunnel, port: UNDERLAY_PORT, vni: VNI }
  const setPeers = (peers: readonly Lease[]) =>
    group.replaceTable([entryFor(THERE), ...forwardingEntries(peers, local)])
  const updates = new PeerUpdates({ setPeers, clock, log: silentLog })
  const leases = manyLeases()
  await updates.offer(leases, own, NETWORKS, 'first')

  const script = join(ROOT, 'test/support/lab/arrival-gaps.mjs')
  const argv = inNamespace(namespace, [process.execPath, script, POD, FAR_POD, THERE.underlay, String(UNDERLAY_PORT)])
  const traffic = spawn(argv[0]!, argv.slice(1), { stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => void traffic.kill('SIGKILL'))
  let output = ''
  traffic.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
  })
  await expect.poll(() => output, { timeout: 5000 }).toContain('running')

  const end = new AbortController()
  const news = shared
    .open(() => 0)
    .watch(end.signal)
    [Symbol.asyncIterator]()
  const times: number[] = []
  for (let swap = 0; swap < SWAPS; swap++) {
    shared.edit(() => leases.slice(0, leases.length - swap))
    const start = performance.now()
    const { value } = await news.next()
    if (value?.type === 'snapshot') await updates.offer(value.leases, own, NETWORKS, 'change')
    times.push(performance.now() - start)
  }
  end.abort()
  traffic.stdin.end()
  await once(traffic, 'close')
  const { sent, lost, longest } = JSON.parse(output.replace('running\n', '')) as Record<
    'sent' | 'lost' | 'longest',
    number
  >
  const swapMs = times.sort((a, b) => a - b)[SWAPS >> 1]!
  console.log(
    `${LEASES} leases: a change takes ${swapMs.toFixed(0)} ms, ${sent} packets meanwhile, ${lost} lost, longest gap ${longest.toFixed(1)} ms`,
  )
  expect(updates.report(NO_PATHS).peers).toHaveLength(leases.length - SWAPS + 1)
  expect(lost).toBe(0)
})

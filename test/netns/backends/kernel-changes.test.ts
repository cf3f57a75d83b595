// Peers are programmed without a read of the kernel's tables. A full pass and `ip monitor` are the referees.
// @module-tag vxlan
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseIpv6 } from '../../../dataplane/index.ts'
import { silentLog } from '../../../src/base/log.ts'
import { kernelTables } from '../../../src/daemon/backend/kernel/kernel-tables.ts'
import { VtepEntries } from '../../../src/daemon/backend/kernel/vtep-entries.ts'
import { desiredRows } from '../../../src/daemon/backend/kernel/vtep-plan.ts'
import type { Lease } from '../../../src/model/lease/lease.ts'
import { localVtep, networkOf } from '../../support/host/local-vtep.ts'
import { ip, ownNamespace } from '../../support/host/own-namespace.ts'
import { dualLease, hostLease, peerLease } from '../../support/host/peer-lease.ts'
import { until } from '../../support/until.ts'

const IPV4 = networkOf('10.244.0.0/16', '10.244.1.0/24')
const IPV6 = networkOf('fd00:10:244::/48', 'fd00:10:244:1::/64')
const KNOWN = hostLease(2)

function startDevice(local = localVtep({ networks: [IPV4, IPV6] }), address = '192.0.2.1') {
  const namespace = ownNamespace()
  const run = (command: string) => ip('-n', namespace, ...command.split(' '))
  run(`link add flannel.1 type vxlan id 1 local ${address} dstport 8472 nolearning`)
  run('link set flannel.1 addrgenmode none')
  run('link set flannel.1 up')
  run('address add 10.244.1.0/32 dev flannel.1')
  const tables = kernelTables(local, { namespace })
  const apply = vi.spyOn(tables, 'apply')
  const entries = new VtepEntries({ log: silentLog, tables, device: 'flannel.1' })
  const want = (peers: readonly Lease[]) => entries.want(desiredRows(peers, local))
  const commandsOfPass = async (): Promise<string[]> => {
    apply.mockClear()
    await entries.pass()
    return apply.mock.calls.flatMap(([, commands]) => commands)
  }
  return { namespace, run, entries, want, commandsOfPass }
}

/** Returns a function that resolves with the lines about the device since its last call. */
function monitorDevice({ namespace, run }: ReturnType<typeof startDevice>): () => Promise<string[]> {
  const monitor = spawn('ip', ['-n', namespace, '-oneline', 'monitor', 'route', 'neigh'])
  onTestFinished(() => void monitor.kill())
  const lines: string[] = []
  createInterface(monitor.stdout).on('line', (line) => lines.push(line))
  let calls = 0
  return async () => {
    // A marker shows that the monitor listens, and has printed all earlier events.
    const marker = `blackhole 203.0.113.${++calls}`
    let metric = 0
    const hasMarker = () => {
      run(`route add ${marker} metric ${++metric}`)
      return lines.some((line) => line.startsWith(marker))
    }
    await until(hasMarker, { intervalMs: 20 })
    return lines.splice(0).filter((line) => line.includes('flannel.1'))
  }
}

const third = (publicIp: string, mac: string) => peerLease('10.244.3.0/24', publicIp, mac, 'fd00:10:244:3::/64')

test.each([
  [
    'IPv4',
    () => startDevice(),
    [
      [KNOWN],
      [KNOWN, third('192.0.2.3', '0a:00:00:00:00:03')],
      [{ ...KNOWN, revision: 7 }, third('192.0.2.33', '0a:00:00:00:00:03')],
      [KNOWN, third('192.0.2.33', '0a:00:00:00:00:33')],
      [hostLease(2, '10.244.9.0/24')],
      [],
    ],
  ],
  [
    'IPv6',
    () => startDevice(localVtep({ networks: [IPV6], underlayAddress: parseIpv6('2001:db8::1')! }), '2001:db8::1'),
    [[dualLease(2)], []],
  ],
])('over %s, peers join, change and leave, and nothing is left to check or repair', async (_, start, sets) => {
  const device = start()
  const { entries, want, commandsOfPass } = device
  const takeLines = monitorDevice(device)
  want([])
  await entries.pass()
  await takeLines()
  for (const peers of sets) {
    want(peers)
    expect(await entries.applyChange()).toBe(true)
    const lines = await takeLines()
    expect(lines).not.toEqual([])
    expect(lines.filter((line) => !entries.isEcho(line))).toEqual([])
    expect(await commandsOfPass()).toEqual([])
  }
})

test('the deletion of a renewed peer by another process is no echo', async () => {
  const device = startDevice()
  const takeLines = monitorDevice(device)
  device.want([KNOWN])
  await device.entries.pass()
  device.want([{ ...KNOWN, revision: 7 }])
  await device.entries.applyChange()
  await takeLines()
  device.run('route delete 10.244.2.0/24')
  expect((await takeLines()).map((line) => device.entries.isEcho(line))).toEqual([false])
})

test('a peer that meets the entry of another peer or program needs a pass', async () => {
  const { run, entries, want } = startDevice()
  run('route add blackhole 10.244.4.128/25')
  run('neighbour add 10.244.5.0 lladdr 0a:00:00:00:00:55 dev flannel.1 protocol static')
  want([KNOWN])
  await entries.pass()
  run('route add blackhole 10.244.6.0/24')
  const clone = third('192.0.2.3', '0a:00:00:00:00:02')
  for (const peer of [clone, hostLease(3, '10.244.2.0/23'), hostLease(4), hostLease(5), hostLease(6)]) {
    want([KNOWN, peer])
    expect(await entries.applyChange()).toBe(false)
  }
})

// A daemon that has gone to sleep still notices each change by its event, long before a periodic check would.
import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

/** Longer than the checks that follow the last change. */
const FALL_ASLEEP_MS = 7000
/** Shorter than the interval of any periodic check that would find these changes. */
const SOON = { timeout: 10_000 }

test('a sleeping daemon reports forwarding that is off, a new lease, a lost address and a packet', async () => {
  const [host, peer] = twoHosts()
  const daemon = await readyDaemon(host, 0, ['--iptables-resync=3600'])
  const codes = () => daemon.status?.conditions?.map(({ code }) => code)
  await pause(FALL_ASLEEP_MS)
  await run(['sysctl', '-w', 'net.ipv4.ip_forward=0'], host)
  await expect.poll(codes, SOON).toContain('forwarding-off')
  await run(['sysctl', '-w', 'net.ipv4.ip_forward=1'], host)
  await expect.poll(codes, SOON).toEqual([])

  await pause(FALL_ASLEEP_MS)
  const third = daemon.overlayAddress.startsWith('10.244.7.') ? 8 : 7
  const lease = `${host.store}/subnets/10.244.${third}.0-24`
  const BackendData = { VNI: 1, VtepMAC: '02:00:00:00:00:07' }
  writeFileSync(lease, JSON.stringify({ PublicIP: peer.address, BackendType: 'vxlan', BackendData }))
  await expect.poll(() => daemon.status?.peers.length, SOON).toBe(1)
  rmSync(lease)
  await expect.poll(() => daemon.status?.peers.length, SOON).toBe(0)

  await pause(FALL_ASLEEP_MS)
  await run(['ip', 'address', 'flush', 'dev', 'flannel.1'], host)
  await expect.poll(() => daemon.output, SOON).toContain('"event":"device-restored"')

  await pause(FALL_ASLEEP_MS)
  const packets = () => daemon.status!.counters['outbound.packets.read']!
  const before = packets()
  await run(['bash', '-c', `echo >/dev/udp/10.244.${third}.1/9`], host)
  await expect.poll(packets, SOON).toBe(before + 1)
}, 120_000)

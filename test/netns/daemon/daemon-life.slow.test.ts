// Stops and restarts of a daemon: what a stop leaves on the host, what the next start finds, and that a second daemon is
// refused.
// @module-tag daemon
import { existsSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { readLink } from '../../../src/host/ip.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import {
  CONFIG,
  type Host,
  leasesIn,
  networkStateOf,
  nodeOfNetwork,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { startTransfer } from '../../support/lab/transfer.ts'

/** Two hosts with a daemon each that know each other; `more` are arguments of the first. */
async function bothRunning(more: readonly string[] = []) {
  const [first, second] = twoHosts()
  const one = startDaemon(first, more)
  const two = startDaemon(second)
  await Promise.all([one.ready(1), two.ready(1)])
  return { first, second, one, two }
}

const indexOf = async (host: Host) => (await readLink('flannel.1', { namespace: host.namespace }))?.ifindex

// A daemon that exceeds its own limit for a stop logs a warning. With --on-exit=remove, it also exits with code 1.
describe('a stop', () => {
  test.each(['SIGTERM', 'SIGINT'] as const)(
    'by %s is in time, and leaves device, routes and subnet.env',
    async (signal) => {
      const { first, second, one, two } = await bothRunning()
      expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
      const before = networkStateOf(first)
      expect(before.subnetFile).toMatch(
        /^FLANNEL_NETWORK=10\.244\.0\.0\/16\nFLANNEL_SUBNET=10\.244\.\d+\.1\/24\nFLANNEL_MTU=1450\n/,
      )
      const { exitCode } = await one.end(signal)
      expect(exitCode).toBe(0)
      expect(one.messages).toEqual([])
      expect(one.status?.counters['outbound.packets.passed']).toBeGreaterThan(0) // the final counters
      const after = networkStateOf(first)
      expect(after.subnetFile).toBe(before.subnetFile)
      expect(after.addresses).toEqual(before.addresses)
      expect(after.routes).toEqual(before.routes)
      expect(leasesIn(second.store)).toHaveLength(2)
    },
  )

  test('with --on-exit=remove deletes device, routes and subnet.env', async () => {
    const { first, one } = await bothRunning(['--on-exit', 'remove'])
    const { exitCode } = await one.end('SIGTERM')
    expect(exitCode).toBe(0)
    const { links, routes, subnetFile } = networkStateOf(first)
    expect(links).not.toContain('flannel.1')
    expect(routes).toEqual([expect.stringMatching(/^192\.0\.2\.0\/24 dev eth0/)])
    expect(subnetFile).toBeNull()
  })

  test('during a start ends the daemon as well', async () => {
    const [first] = twoHosts()
    const daemon = startDaemon(first)
    await expect.poll(() => daemon.output, { interval: 5 }).toContain('underlay-chosen')
    const { exitCode } = await daemon.end('SIGTERM')
    expect(exitCode).toBe(0)
    expect(daemon.messages).toEqual([])
  })
})

describe('a second start', () => {
  test('finds device, lease and MAC of the first, and TCP connections continue', async () => {
    const { first, second, one, two } = await bothRunning()
    const to = { namespace: second.namespace, address: two.overlayAddress }
    const transfer = await startTransfer(first, to, { mebibytes: 16, seconds: 3, held: true })
    await transfer.connected
    const index = await indexOf(first)
    const { lease, node } = one.status!
    await one.end('SIGTERM')
    const again = await readyDaemon(first, 1)
    await transfer.finish()
    expect(await indexOf(first)).toBe(index)
    expect(again.status?.node).toEqual(node)
    expect(again.status?.lease?.subnet).toBe(lease?.subnet)
    expect(leasesIn(first.store)).toHaveLength(2)
    expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
  })

  test('makes the device again when another process has deleted it', async () => {
    const { first, one, two } = await bothRunning()
    await one.end('SIGTERM')
    ip('-n', first.namespace, 'link', 'delete', 'flannel.1')
    await readyDaemon(first, 1)
    expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
  })

  test('with another network replaces address, routes and subnet.env of the first', async () => {
    const { first, one, two } = await bothRunning()
    await Promise.all([one.end('SIGTERM'), two.end('SIGTERM')])
    writeConfig(first.store, { ...CONFIG, Network: '10.99.0.0/16' })
    await readyDaemon(first, 0) // the lease of the other host belongs to the previous network and is left out
    const { addresses, routes, subnetFile } = networkStateOf(first)
    expect(addresses.join()).not.toContain('10.244.')
    expect(routes.filter((route) => route.includes('flannel.1'))).toEqual([expect.stringMatching(/^10\.99\.0\.0\/16 /)])
    expect(subnetFile).toMatch(/^FLANNEL_NETWORK=10\.99\.0\.0\/16\nFLANNEL_SUBNET=10\.99\./)
  })
})

test('a second daemon with the same state directory or device is refused, and the first continues', async () => {
  const { first, one, two } = await bothRunning()
  const sameDirectory = startDaemon(first)
  expect(await sameDirectory.exited()).toBe(1)
  expect(sameDirectory.messages).toEqual([expect.stringContaining(first.stateDirectory)])
  expect(existsSync(first.subnetFile)).toBe(true)

  const rival = nodeOfNetwork(first, 'rival', { ...CONFIG, Backend: { ...CONFIG.Backend, Port: 8473 } })
  const before = networkStateOf(first)
  const second = startDaemon(rival)
  expect(await second.exited()).toBe(1)
  expect(second.messages).toEqual([
    expect.stringMatching(/flannel\.1 is used by another daemon on this host \(pid \d+, .*Backend\.VNI/),
  ])
  expect(networkStateOf(first)).toEqual(before)
  expect(existsSync(rival.subnetFile)).toBe(false)
  expect(one.status?.state).toBe('ready')
  expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
})

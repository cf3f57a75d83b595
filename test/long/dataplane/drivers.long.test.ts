// What a daemon reports about its driver and the kernel's offloads.
import { describe, expect, test } from 'vitest'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { type RunningDaemon, readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'
import { eventually } from '../../support/lab/lab-under-test.ts'

/** A stop must take at most 1.5 s; the limit is three times that. */
const STOP_LIMIT_MS = 3 * 1500

/** A ready daemon with these flags, its status, and the names of the features that are on. */
async function daemonWith(...flags: string[]) {
  const [host] = twoHosts()
  const daemon = await readyDaemon(host, 0, flags)
  const status = daemon.status!
  const on = Object.entries(status.features).filter(([, feature]) => feature.on)
  return { daemon, status, on: on.map(([name]) => name) }
}

async function expectStopInTime(daemon: RunningDaemon): Promise<void> {
  const { exitCode, milliseconds } = await daemon.end('SIGTERM')
  expect(exitCode).toBe(0)
  expect(milliseconds).toBeLessThan(STOP_LIMIT_MS)
}

describe('a daemon reports its driver and offloads', () => {
  test('with all offloads of the kernel by default', async () => {
    const { status, on } = await daemonWith()
    expect(status.driver).toBe('offload')
    expect(on).toEqual(expect.arrayContaining(['tun-tso', 'tun-gso-tcp4', 'udp-gso', 'udp-gro']))
    expect(status.features['udp-gso']?.why).toMatch(/^(63|127) segments a send, self-test passed$/)
  })

  test('without the device’s offloads when they are switched off', async () => {
    const { status, on } = await daemonWith('--tun-offload', 'off')
    expect(status.driver).toBe('offload')
    expect(on).toEqual(['udp-gso', 'udp-gro', 'flow-queues'])
    expect(status.features['tun-gso-tcp4']?.why).toMatch(/--tun-offload off/)
  })

  test('without segmented sends when they are switched off, and counts that as no downgrade', async () => {
    const { daemon, status } = await daemonWith('--udp-gso', 'off')
    expect(status.features['udp-gso']).toEqual({ on: false, why: 'switched off by --udp-gso off' })
    await eventually(() => expect(daemon.status?.counters['downgrade.udp-gso']).toBe(0))
    expect(daemon.warnings.filter((line) => line.includes('udp-gso'))).toEqual([])
  })

  test('without any offload with the plain driver', async () => {
    const { status, on } = await daemonWith('--driver', 'plain')
    expect(status.driver).toBe('plain')
    expect(on).toEqual([])
  })

  test('with the device’s offloads alone with the dgram driver', async () => {
    const { status, on } = await daemonWith('--driver', 'dgram')
    expect(status).toMatchObject({ driver: 'dgram', entropy: '128 source ports' })
    expect(on).toEqual(expect.arrayContaining(['tun-tso', 'tun-gso-tcp4']))
    expect(on.filter((name) => name.startsWith('udp-'))).toEqual([])
    expect(status.features['udp-gso']?.why).toMatch(/one datagram a call/)
  })

  test('with all but segmented sends with the raw driver, and ports of the kernel’s range', async (context) => {
    skipWithoutRawSocket(context)
    const { daemon, status, on } = await daemonWith('--driver', 'raw')
    expect(status).toMatchObject({ driver: 'raw', entropy: 'local port range' })
    expect(on).toEqual(expect.arrayContaining(['tun-tso', 'tun-gso-tcp4', 'udp-gro']))
    expect(status.features['udp-gso']?.why).toMatch(/headers are our own/)
    await expectStopInTime(daemon)
  })

  test('stops in time, and changes its driver with a restart over the same device', async () => {
    const [host] = twoHosts()
    for (const driver of ['offload', 'plain', 'dgram', 'offload'] as const) {
      const daemon = await readyDaemon(host, 0, ['--driver', driver])
      expect([daemon.status?.driver, daemon.status?.features['flow-queues']?.on]).toEqual([
        driver,
        driver === 'offload',
      ])
      await expectStopInTime(daemon)
    }
  })
})

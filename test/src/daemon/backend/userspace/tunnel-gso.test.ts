// When the TAP of tunnel GSO is used, on the virtual clock. Its checks of the host are tested in test/long/dataplane/.
import { describe, expect, test } from 'vitest'
import type { Feature } from '../../../../../dataplane/linux.ts'
import {
  type TapVerdict,
  type TunnelGsoOptions,
  TunnelGsoSupervisor,
} from '../../../../../src/daemon/backend/userspace/tunnel-gso.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

const BULK = 5000
const LITTLE = 100

function supervised({ isRequested = false } = {}) {
  const clock = new VirtualClock()
  const counts = { 'outbound.packets.read': 0, 'outbound.super-packets': 0 }
  const node = { underlayInterface: 'eth0', underlayAddress: 1 }
  const host = {
    blocker: null as string | null,
    rules: 0,
    checks: 0,
    hasTap: false,
    isUsed: false,
    onRoutes: () => {},
  }
  const features: Feature[] = []
  const options = {
    settings: { tunnelGso: isRequested ? 'on' : 'auto' },
    clock,
    watch: (kick: () => void) => {
      host.onRoutes = kick
      return { stop: () => {} }
    },
    node: () => node,
    peers: () => [],
    counters: () => counts,
    onFeature: (feature: Feature) => features.push(feature),
  }
  const device = {
    shared: { fd: 0, mac: 0, enabled: new Int32Array(1) },
    name: 'flannel-gso0',
    enable: (isUsed: boolean) => void Object.assign(host, { isUsed }),
    remove: async () => void Object.assign(host, { hasTap: false, isUsed: false }),
    close: async () => {},
  }
  const evaluate = async (): Promise<TapVerdict> => {
    const { blocker, rules } = host
    host.checks += 1
    host.hasTap = true
    return blocker === null ? { blocker, holds: () => host.rules === rules } : { blocker }
  }
  const supervisor = new TunnelGsoSupervisor(options as unknown as TunnelGsoOptions, device, evaluate)
  const send = async (superPacketsPerSecond: number, ms: number) => {
    supervisor.wake()
    for (let left = ms; left > 0; left -= 100) {
      counts['outbound.packets.read'] += superPacketsPerSecond
      counts['outbound.super-packets'] += superPacketsPerSecond / 10
      await clock.advance(100)
    }
  }
  return { clock, node, host, features, supervisor, send }
}

test('without bulk traffic nothing is checked or reported, and no timer outlives the traffic', async () => {
  const { clock, host, features, send } = supervised()
  expect(clock.timers).toBe(0)
  await send(LITTLE, 10_000)
  await clock.advance(3000)
  expect([host.checks, features, clock.timers]).toEqual([0, [], 0])
})

test('bulk traffic brings the TAP, which rests while the node is idle and is removed later', async () => {
  const { clock, host, features, supervisor, send } = supervised()
  await send(BULK, 1000)
  expect(host).toMatchObject({ checks: 1, hasTap: true, isUsed: true })
  await clock.advance(10_000)
  expect(host).toMatchObject({ checks: 1, hasTap: true, isUsed: false })
  supervisor.wake()
  expect(host.isUsed).toBe(true)
  await clock.advance(600_000)
  expect([host.hasTap, host.isUsed, clock.timers]).toEqual([false, false, 0])
  expect(features).toMatchObject([{ on: true }, { on: false, downgrade: false }])
  await send(BULK, 6000)
  expect(host.isUsed).toBe(true)
})

test('an obstacle leaves no TAP and no warning, and is not checked again for minutes', async () => {
  const { host, features, send } = supervised()
  host.blocker = 'a rule stops its packets'
  await send(BULK, 60_000)
  expect(host).toMatchObject({ checks: 1, hasTap: false, isUsed: false })
  expect(features).toEqual([{ name: 'tunnel-gso', on: false, why: host.blocker, downgrade: false }])
  host.blocker = null
  await send(BULK, 245_000)
  expect(host).toMatchObject({ checks: 2, isUsed: true })
})

test('new rules end its use with the next sample, also those of an idle time, until they are judged', async () => {
  const { clock, host, supervisor, send } = supervised()
  await send(BULK, 1000)
  host.rules += 1
  await send(BULK, 200)
  expect(host).toMatchObject({ checks: 1, isUsed: false })
  await send(BULK, 5000)
  expect(host).toMatchObject({ checks: 2, isUsed: true })
  await clock.advance(10_000)
  host.rules += 1
  supervisor.wake()
  expect(host.isUsed).toBe(false)
})

test('a firewall that changes every second is listed ever more seldom', async () => {
  const { host, send } = supervised()
  for (let second = 0; second < 100; second++) {
    host.rules += 1
    await send(BULK, 1000)
  }
  expect(host.checks).toBe(5)
})

test('a new path ends its use at once, an unchanged one does not', async () => {
  const { node, host, supervisor, send } = supervised()
  await send(BULK, 1000)
  await supervisor.recheck()
  expect(host.isUsed).toBe(true)
  node.underlayAddress = 2
  await supervisor.recheck()
  expect(host.isUsed).toBe(false)
})

test('while it is used, the host is checked after a change of routes and twice a minute', async () => {
  const { host, send } = supervised()
  await send(BULK, 10_000)
  host.onRoutes()
  await send(LITTLE, 1000)
  expect(host.checks).toBe(2)
  await send(LITTLE, 60_000)
  expect(host).toMatchObject({ checks: 4, isUsed: true })
})

describe('with --tunnel-gso', () => {
  test('the TAP is used from the first peers on, and an idle node keeps it and checks every five minutes', async () => {
    const { clock, host, supervisor } = supervised({ isRequested: true })
    await supervisor.recheck()
    expect(host).toMatchObject({ checks: 1, isUsed: true })
    await clock.advance(601_000)
    expect(host).toMatchObject({ checks: 3, hasTap: true, isUsed: true })
    await supervisor.close()
    expect(clock.timers).toBe(0)
  })

  test('an obstacle is a warning, leaves the TAP, and is checked every five seconds of traffic', async () => {
    const { host, features, supervisor, send } = supervised({ isRequested: true })
    host.blocker = 'a rule stops its packets'
    await supervisor.recheck()
    await send(LITTLE, 11_000)
    expect(host).toMatchObject({ checks: 3, hasTap: true, isUsed: false })
    expect(features).toEqual([{ name: 'tunnel-gso', on: false, why: host.blocker, downgrade: true }])
    host.blocker = null
    await send(LITTLE, 5000)
    expect(host.isUsed).toBe(true)
  })

  test('new rules end its use within a second, also on an idle node, until traffic has them judged', async () => {
    const { clock, host, supervisor, send } = supervised({ isRequested: true })
    await supervisor.recheck()
    await clock.advance(10_000)
    host.rules += 1
    await clock.advance(1000)
    expect(host).toMatchObject({ checks: 1, isUsed: false })
    await send(LITTLE, 1500)
    expect(host).toMatchObject({ checks: 2, isUsed: true })
  })

  test('a new path is judged soon, and the TAP is used meanwhile', async () => {
    const { clock, node, host, supervisor } = supervised({ isRequested: true })
    await supervisor.recheck()
    node.underlayAddress = 2
    await supervisor.recheck()
    expect(host).toMatchObject({ checks: 1, isUsed: true })
    await clock.advance(5000)
    expect(host).toMatchObject({ checks: 2, isUsed: true })
  })
})

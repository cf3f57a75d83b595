// The offloads that a driver does not use, and the reasons.
import { describe, expect, test } from 'vitest'
import { disabledFeature, enabledFeature, unsupportedFeature } from '../../../../../dataplane/linux.ts'
import {
  coalescingFeatures,
  readingFeatures,
  receivesGroBatches,
  socketFeatures,
  whyNoSimd,
} from '../../../../../src/daemon/backend/userspace/driver-features.ts'

test.each([
  ['offload', true, 5],
  ['dgram', true, 5],
  ['raw', true, 5],
  ['plain', true, 0],
  ['offload', false, 0],
  ['dgram', false, 0],
  ['raw', false, 0],
] as const)('the %s driver (TUN offload: %s) coalesces %i kinds of packets', (driver, tunOffload, kinds) => {
  const features = (kernel: string) => coalescingFeatures({ driver, tunOffload }, kernel)
  expect(features('6.12.0').filter(({ on }) => on)).toHaveLength(kinds)
  // An old kernel is a downgrade only where coalescing is requested.
  expect(features('6.1.0').some(({ downgrade }) => downgrade)).toBe(kinds > 0)
})

test('UDP is not coalesced before Linux 6.8.5, which may lose it', () => {
  const unused = (kernel: string) =>
    coalescingFeatures({ driver: 'offload', tunOffload: true }, kernel).filter(({ on }) => !on)
  expect(['6.8.4', '6.8.5', '6.18.1'].map(unused)).toMatchObject([[{ name: 'tun-gso-udp' }], [], []])
})

describe('super-packets from the device that are not requested', () => {
  const whyOff = (driver: 'offload' | 'plain', tunOffload: boolean) =>
    readingFeatures({ driver, tunOffload }, [disabledFeature('tun-tso', 'not asked for')])[0]?.why

  test('name the setting', () => {
    expect(whyOff('offload', false)).toBe('switched off by --tun-offload off')
    expect(whyOff('plain', true)).toBe('one packet per call')
  })

  test('do not change what the kernel grants or refuses', () => {
    const features = [enabledFeature('tun-tso', 'granted'), unsupportedFeature('tun-uso', 'refused')]
    expect(readingFeatures({ driver: 'raw', tunOffload: false }, features)).toEqual(features)
  })
})

describe('GRO batches', () => {
  test('are received by drivers that read control data', () => {
    expect((['offload', 'raw', 'plain', 'dgram'] as const).filter(receivesGroBatches)).toEqual(['offload', 'raw'])
  })

  test.each(['plain', 'dgram', 'raw'] as const)('are not sent by %s, which is not a downgrade', (driver) => {
    const feature = socketFeatures(driver, true).find(({ name }) => name === 'udp-gso')
    expect(feature).toMatchObject({ on: false, downgrade: false })
  })

  test('that the kernel refuses are a downgrade of the raw driver only', () => {
    const merged = (driver: 'plain' | 'dgram' | 'raw', granted: boolean) =>
      socketFeatures(driver, granted).find(({ name }) => name === 'udp-gro')
    expect(merged('raw', true)).toMatchObject({ on: true })
    expect(merged('raw', false)).toMatchObject({ on: false, downgrade: true })
    expect(merged('dgram', false)).toMatchObject({ on: false, downgrade: false })
  })
})

test('only x86-64 without SIMD is told of SSE4.1 and of a CPU model', () => {
  expect(whyNoSimd('x64')).toMatch(/SSE4\.1.*CPU model "host"/)
  expect(whyNoSimd('riscv64')).toBe('Node has no WebAssembly SIMD on this riscv64 CPU, so checksums are slower')
})

// Whether an interface has an address, by a mocked list of the kernel.
import { networkInterfaces } from 'node:os'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import { holdersOf } from '../../../src/host/address-holders.native.ts'
import { addressHolders, carriesAddress } from '../../../src/host/interface.ts'

vi.mock('node:os', () => ({ networkInterfaces: vi.fn() }))
vi.mock('../../../src/host/address-holders.native.ts', () => ({ holdersOf: vi.fn() }))

const listing = vi.mocked(networkInterfaces)
const ADDRESS = parseIpv4('192.0.2.1')!

beforeEach(() => {
  listing.mockReset()
})

test('an address is found under any name or label, unless an interface is named', () => {
  listing.mockReturnValue({ vip: [{ address: '192.0.2.1' }] as never, eth1: [] })
  expect([carriesAddress(ADDRESS), carriesAddress(ADDRESS + 1)]).toEqual([true, false])
  expect([carriesAddress(ADDRESS, 'vip'), carriesAddress(ADDRESS, 'eth1')]).toEqual([true, false])
})

test('an address is not reported as lost where the list cannot be read', () => {
  listing.mockImplementation(() => {
    throw new Error('EMFILE: too many open files, uv_interface_addresses')
  })
  expect(carriesAddress(ADDRESS, 'eth0')).toBe(true)
})

test('the list of the kernel is read once in a turn of the event loop, and again in the next one', async () => {
  listing.mockReturnValue({})
  expect([carriesAddress(ADDRESS, 'eth0'), carriesAddress(ADDRESS, 'eth1')]).toEqual([false, false])
  expect(listing).toHaveBeenCalledTimes(1)
  await Promise.resolve()
  listing.mockReturnValue({ eth0: [{ address: '192.0.2.1' }] as never })
  expect(carriesAddress(ADDRESS, 'eth0')).toBe(true)
})

test('with netlink, the interfaces are listed only if the kernel refuses the question', async () => {
  const asking = vi.mocked(holdersOf).mockReturnValue(['eth0'])
  onTestFinished(() => void asking.mockReset())
  await addressHolders.useNetlink()
  expect(carriesAddress(ADDRESS, 'eth0')).toBe(true)
  expect(carriesAddress(ADDRESS, 'eth1')).toBe(false)
  expect(asking).toHaveBeenCalledTimes(1)
  expect(listing).not.toHaveBeenCalled()

  asking.mockImplementation(() => {
    throw new Error('socket failed with EMFILE')
  })
  listing.mockReturnValue({})
  expect(carriesAddress(ADDRESS + 1)).toBe(false)
  expect(listing).toHaveBeenCalledTimes(1)
})

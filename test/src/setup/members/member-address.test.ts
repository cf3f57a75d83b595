// When a member gives up an address that its host has lost.
import { expect, test, vi } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { RunOptions } from '../../../../src/config/options.ts'
import { MOVE_DELAY_MS } from '../../../../src/host/underlay/address-cases.ts'
import { interfaceWith } from '../../../../src/host/underlay/own-address.ts'
import { MemberAddress } from '../../../../src/setup/members/member-address.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

vi.mock('../../../../src/host/underlay/own-address.ts', { spy: true })

const OLD = '192.0.2.1'
const NEW = '192.0.2.9'

/** Returns a function that waits, and then resolves with the wanted address while the host has the old one or not. */
function member() {
  const clock = new VirtualClock()
  const directory = temporaryDirectory()
  const address = new MemberAddress(directory, clock)
  const options = { stateDirectory: directory, publicIp: parseIpv4(NEW)! } as RunOptions
  return async (afterMs: number, hasAddress: boolean) => {
    await clock.advance(afterMs)
    vi.mocked(interfaceWith).mockReturnValue(hasAddress ? 'eth0' : undefined)
    return address.wanted(OLD, options)
  }
}

test('a member moves only after its address has been missing without a break', async () => {
  const wanted = member()
  expect(await wanted(0, true)).toBe(OLD)
  expect(await wanted(1000, false)).toBe(OLD)
  expect(await wanted(MOVE_DELAY_MS - 1, true)).toBe(OLD)
  expect(await wanted(1000, false)).toBe(OLD)
  expect(await wanted(MOVE_DELAY_MS - 1, false)).toBe(OLD)
  expect(await wanted(1, false)).toBe(NEW)
})

test('a member that starts without its address does not wait for it', async () => {
  expect(await member()(0, false)).toBe(NEW)
})

// The rounds in which `flannelette nodes` probes the nodes.
import { expect, test, vi } from 'vitest'
import { askAddresses } from '../../../src/host/ask-addresses.ts'
import { type EchoSocket, openEcho } from '../../../src/host/echo-socket.native.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

vi.mock('../../../src/host/echo-socket.native.ts', () => ({ openEcho: vi.fn() }))

/** Each address answers after as many milliseconds as its value. */
async function ask(...addresses: number[]) {
  const clock = new VirtualClock()
  const replies: number[] = []
  const send = (address: number) => clock.after(address, () => replies.push(address))
  const socket = { send, replies: () => replies.splice(0), close() {} }
  vi.mocked(openEcho).mockReturnValue(socket as unknown as EchoSocket)
  const answers = await clock.finish(askAddresses(addresses, clock))
  return { answers: [...answers.values()], waitedMs: Math.round(clock.bootMs()) }
}

test('the wait ends when all have answered', async () => {
  expect(await ask(1, 2)).toEqual({ answers: [true, true], waitedMs: 100 })
})

test('an answer in a later round counts, and silent addresses share their wait', async () => {
  expect(await ask(1799, 5000, 6000)).toEqual({ answers: [true, false, false], waitedMs: 1800 })
})

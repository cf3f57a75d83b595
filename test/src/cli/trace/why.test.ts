// Wrong input to `why`, `trace` and `history`. test/long/trace/ compares their answers with real packets.
import { expect, test } from 'vitest'
import { runMain } from '../../../support/commands/command-line.ts'

test.each([
  ['why web 10.244.2.2', 2, '"web" is not an address'],
  ['why 10.244.1.2 fd00::2', 2, 'different address families'],
  ['why 224.0.0.1 10.244.1.2', 2, 'not a routed unicast address'],
  ['why 10.244.1.2 255.255.255.255', 2, 'not a routed unicast address'],
  ['why 10.244.1.2 239.1.2.3 --tcp 80', 2, 'only for UDP over IPv4'],
  ['why fd00::2 ff02::fb', 2, 'only for UDP over IPv4'],
  ['why 10.244.1.2 10.244.2.2 --tcp 0', 2, '1 to 65535'],
  ['why 10.244.1.2 10.244.2.2 --tcp 80 --size 39', 2, '40 to 65535'],
  ['why 10.244.1.2 10.244.2.2 --tcp 80 --udp 53', 2, 'cannot be used with'],
  ['why 10.244.1.2 10.244.2.2', 4, 'no status of a started node'],
  ['trace --sample 65537', 2, 'between 1 and 65536'],
  ['history host1', 2, 'must be an address'],
  ['history', 4, 'no daemon answers'],
])('%s ends with code %i: %s', async (line, code, message) => {
  const result = await runMain(...line.split(' '), '--state-dir', '/nonexistent')
  expect(result).toEqual({ code, out: '', err: expect.stringContaining(message) })
})

// WireGuard's messages are told from other bytes by their first word and their length.
import { expect, test } from 'vitest'
import { messageName } from '../../../dataplane/wire/wireguard.ts'

test.each([
  [[1, 0, 0, 0], 148, 'handshake initiation'],
  [[2, 0, 0, 0], 92, 'handshake response'],
  [[3, 0, 0, 0], 64, 'cookie reply'],
  [[4, 0, 0, 0], 32, 'keepalive'],
  [[4, 0, 0, 0], 1452, 'data message'],
  [[4, 0, 0, 0], 31, null],
  [[1, 0, 0, 0], 149, null],
  [[4, 0, 0, 1], 128, null],
  [[8, 0, 0, 0], 128, null],
  [[4, 0, 0], 128, null],
])('%j in a payload of %d bytes is %s', (word, length, name) => {
  expect(messageName(Uint8Array.of(0xff, ...word), 1, length)).toBe(name)
})

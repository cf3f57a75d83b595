// The warning about a small receive buffer.
import { expect, test } from 'vitest'
import { smallBufferRemedy } from '../../../../../src/daemon/backend/userspace/underlay-sockets.ts'

test('a receive buffer of the default size is a warning, with the sysctl that limits it', () => {
  expect(smallBufferRemedy(425_984)).toMatch(
    /425984 of 4194304 bytes.*rx-queue-full.*net\.core\.rmem_max .* to 4194304/,
  )
})

test.each([
  ['large enough', 4 * 1024 * 1024],
  ['larger', 64 * 1024 * 1024],
  ['of unknown size', 0],
])('a buffer that is %s causes no warning', (_, bytes) => {
  expect(smallBufferRemedy(bytes)).toBeNull()
})

// `lab twin` with a real kernel VTEP.
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { existingNamespaces } from '../../../src/learn/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd } from '../../support/lab/lab-under-test.ts'

test.each([
  { flags: [], outerBytes: 28 },
  { flags: ['-6'], outerBytes: 48 },
])('both dataplanes send the same UDP payload, and the lab is removed: $flags', async ({ flags, outerBytes }) => {
  downAtEnd('twin')
  const { kernel, userspace } = JSON.parse(
    await run(flannelette('lab', 'twin', '--json', ...flags), { timeoutMs: 180_000 }),
  )
  expect(Buffer.from(kernel, 'hex').toString('latin1', 2 * outerBytes + 22)).toBe('one packet, two VTEPs')
  expect(userspace).not.toBe(kernel)
  expect(userspace.slice(2 * outerBytes)).toBe(kernel.slice(2 * outerBytes))
  expect(existingNamespaces('twin')).toEqual([])
})

// `lab twin` with a real kernel VTEP.
import { expect, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { existingNamespaces } from '../../../src/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd } from '../../support/lab/lab-under-test.ts'

test('both dataplanes send the same UDP payload, and the lab is removed', async () => {
  downAtEnd('twin')
  const { kernel, userspace } = JSON.parse(await run(flannelette('lab', 'twin', '--json'), { timeoutMs: 180_000 }))
  expect(Buffer.from(kernel, 'hex').toString('latin1')).toMatch(/^.{78}one packet, two VTEPs$/s)
  expect(userspace).not.toBe(kernel)
  expect(userspace.slice(2 * 28)).toBe(kernel.slice(2 * 28))
  expect(existingNamespaces('twin')).toEqual([])
})

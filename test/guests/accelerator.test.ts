// The boot by which qemu.ts checks KVM succeeds with an accelerator that works. Emulation works on every machine.
import { expect, test } from 'vitest'
import { guestObstacle, KERNEL_TREE } from '../support/guests/guest.ts'
import { GUEST_LIMIT_MS } from '../support/guests/machine-process.ts'
import { canBoot } from '../support/guests/qemu.ts'

test('the kernel of the guests boots until it needs a root', (context) => {
  const obstacle = guestObstacle()
  if (obstacle !== null) context.skip(obstacle)
  expect(canBoot('tcg', `${KERNEL_TREE}/vmlinux`, GUEST_LIMIT_MS)).toBe(true)
})

// A guest's panic fails what waits for the guest at once, with the text of the console.
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { Guest, guestObstacle } from '../support/guests/guest.ts'
import { bootLinkedGuest } from '../support/guests/linked-guest.ts'
import { runIn } from '../support/guests/place.ts'
import { bridgeToTap } from '../support/guests/qemu.ts'
import { twoHosts } from '../support/lab/daemon-under-test.ts'

/** Enough for a busy machine, and far less than the time limit of a command. */
const AT_ONCE_MS = 15_000

const obstacle = guestObstacle()

beforeEach((context) => {
  if (obstacle !== null) context.skip(obstacle)
})

test('a panic fails the boot', async () => {
  const [{ namespace }] = twoHosts()
  // The first process fails on this address.
  const links = [{ tap: bridgeToTap(namespace, 'eth0'), address: 'no-address' }]
  await expect(Guest.boot({ namespace, links })).rejects.toThrow(
    /^the guest ended during the boot.*"no-address".*Kernel panic - not syncing: Attempted to kill init/s,
  )
})

test('a panic fails the running command and each later one', async () => {
  const guest = await bootLinkedGuest()
  onTestFinished(() => guest.stop())
  const panic = 'Kernel panic - not syncing: sysrq triggered crash'
  const start = performance.now()
  // The condition keeps a fault of the test support from crashing the machine itself.
  const crash = 'grep -q "^machine / 9p" /proc/mounts && echo c >/proc/sysrq-trigger'
  await expect(runIn(guest, ['sh', '-c', crash])).rejects.toThrow(panic)
  await expect(runIn(guest, ['true'])).rejects.toThrow(panic)
  expect(performance.now() - start).toBeLessThan(AT_ONCE_MS)
})

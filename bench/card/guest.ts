// Repeats the benchmark in a QEMU guest with Debian's kernel, for a machine whose own kernel lacks a qdisc such as fq_codel.
import { setTimeout as pause } from 'node:timers/promises'
import { run } from '../../src/host/command.ts'
import { Guest, guestObstacle, loadModules } from '../../test/support/guests/guest.ts'

const MODULES = ['veth', 'vxlan', 'macvlan', 'sch_htb', 'sch_fq_codel', 'sch_fq', 'sch_cake']

/** Runs `argv` in the guest, copies its output, and returns its exit code. */
export async function runInGuest(argv: readonly string[]): Promise<number> {
  const obstacle = guestObstacle()
  if (obstacle !== null) throw new Error(`cannot boot a guest: ${obstacle}`)
  const namespace = `flx-card-${process.pid}`
  await run(['ip', 'netns', 'add', namespace])
  let guest: Guest | undefined
  try {
    guest = await Guest.boot({ namespace, links: [], memoryMebibytes: 2048 })
    await loadModules(guest, ...MODULES)
    const { output, ended } = guest.start(argv)
    for (let hasEnded = false; !hasEnded; ) {
      hasEnded = await Promise.race([ended.then(() => true), pause(1000, false)])
      process.stdout.write(output.stdout)
      output.stdout = ''
    }
    process.stderr.write(output.stderr)
    return (await ended).exitCode
  } finally {
    await guest?.stop()
    await run(['ip', 'netns', 'delete', namespace])
  }
}

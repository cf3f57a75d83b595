// What a host without the vxlan module must be able to do, for test/netns and test/guests.
import { describe, expect, type TestContext, test } from 'vitest'
import { pingArguments, pingsIn } from '../lab/answered.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { guestObstacle } from './guest.ts'
import {
  expectIntact,
  foundFeatures,
  type GuestHost,
  OUTSIDE_OVERLAY,
  releaseOf,
  SUBNET_FILE,
} from './guest-without-vxlan.ts'
import type { LinkedGuest } from './linked-guest.ts'
import { mustRunIn, type Place, runIn } from './place.ts'

/** TUN_F_ bits: checksum and TSO for both families. The guest has too little memory for USO. */
const TSO = 0x07

const PINGS = 3

/** `mebibytes` is the size of a transfer. */
export function describeGuestWithoutVxlan(host: () => GuestHost | null, mebibytes: number): void {
  describe('a host whose kernel has no vxlan', () => {
    test('cannot make a vxlan device', async (context) => {
      const { guest } = bootedHost(host, context)
      const device = ['link', 'add', 'vxlan0', 'type', 'vxlan', 'id', '1', 'dev', 'eth0', 'dstport', '4789']
      const { exitCode, stderr } = await runIn(guest, ['ip', ...device])
      expect(exitCode).not.toBe(0)
      expect(stderr).toContain('Unknown device type')
    })

    test('uses the offloads of its kernel', async (context) => {
      const { guest, daemon } = bootedHost(host, context)
      const release = await releaseOf(guest)
      const { offloads, maxSegments, receivesMerged } = foundFeatures(daemon)
      console.log(
        `guest ${release}: offloads ${offloads}, ${maxSegments} segments a send, merged receive ${receivesMerged}`,
      )
      expect(offloads).toBe(TSO)
      expect(receivesMerged).toBe(true)
    })

    test('pings a kernel VTEP and is pinged by it', async (context) => {
      const { guest, overlay } = bootedHost(host, context)
      expect(await lostPings(guest, OUTSIDE_OVERLAY)).toEqual([])
      expect(await lostPings(guest.outside, overlay)).toEqual([])
    })

    test(`exchanges ${mebibytes} MiB with a kernel VTEP in each direction, with the right SHA-256`, async (context) => {
      const { guest, overlay } = bootedHost(host, context)
      const out = await expectIntact(guest, guest.outside, OUTSIDE_OVERLAY, mebibytes)
      const back = await expectIntact(guest.outside, guest, overlay, mebibytes)
      console.log(`guest: ${out.toFixed(1)} MiB/s out, ${back.toFixed(1)} MiB/s in`)
    })
  })
}

interface Report {
  readonly findings: readonly { readonly check: string; readonly severity: string; readonly message: string }[]
  readonly peers: readonly unknown[] | null
}

/** Arguments of doctor for a daemon with that state directory. */
export const filesInGuest = (state: string) => ['--state-dir', state, '--subnet-file', SUBNET_FILE]

/** Runs doctor in the guest; `wrap` may add a command that runs it. */
export async function doctorIn(
  guest: LinkedGuest,
  args: readonly string[],
  wrap: (argv: readonly string[]) => Promise<readonly string[]> = async (argv) => argv,
): Promise<{ exitCode: number; report: Report }> {
  // The guest sees the files of the machine, where a container engine may have installed a CNI config.
  const argv = await wrap(flannelette('doctor', '-o', 'json', '--cni-dir', '/run/no-cni-configs', ...args))
  const { exitCode, stdout } = await runIn(guest, argv)
  return { exitCode, report: JSON.parse(stdout) as Report }
}

/** The host; skips the test with the reason when there is none. */
export function bootedHost(host: () => GuestHost | null, context: TestContext): GuestHost {
  const booted = host()
  if (booted === null) return context.skip(guestObstacle() ?? 'the guest did not boot')
  return booted
}

/** Numbers of the pings that were not answered. */
async function lostPings(from: Place, address: string): Promise<readonly number[]> {
  return pingsIn(await mustRunIn(from, pingArguments(address, PINGS)), PINGS).lost
}

// Traffic through the daemon arrives intact on every underlay on which the kernel's VXLAN delivers it.
// FLANNELETTE_TEST_SET_UPS='usb wifi' runs only the named set-ups.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { REFEREE, sharedCardHost, TO_KERNEL_PEER, TO_USERSPACE_PEER } from '../support/boards/cards/card-host.ts'
import { enterSetUp, SET_UPS } from '../support/boards/cards/set-ups.ts'
import { streamFault, trafficFault } from '../support/boards/cards/traffic.ts'

const NAMES = process.env.FLANNELETTE_TEST_SET_UPS?.match(/\S+/g) ?? Object.keys(SET_UPS)
const DAEMON_PATHS = [TO_KERNEL_PEER, TO_USERSPACE_PEER]
/** Milliseconds for the streams to get going before a disturbance. */
const LEAD_MS = 2000

const hostFor = sharedCardHost()

test.for(NAMES)('the daemon carries traffic intact: %s', async (name, context) => {
  const host = hostFor(context)
  const setUp = SET_UPS[name] ?? expect.unreachable(`choose from ${Object.keys(SET_UPS).join(', ')}`)
  const skipIfRefereeFails = (fault: string | null | undefined) => {
    if (fault) context.skip(`${REFEREE.name} does not work on this set-up: ${fault}`)
  }
  const earlierEvents = host.loggedEvents.length
  await enterSetUp(host, setUp)

  if (setUp.disturb !== undefined) {
    let isDisturbed = true
    const streams = Promise.all([REFEREE, ...DAEMON_PATHS].map((path) => streamFault(path, () => isDisturbed)))
    try {
      await pause(LEAD_MS)
      await setUp.disturb(host)
    } finally {
      isDisturbed = false
    }
    const [referee, kernelPeer, userspacePeer] = await streams
    skipIfRefereeFails(referee)
    expect({ kernelPeer, userspacePeer }).toEqual({ kernelPeer: null, userspacePeer: null })
  }

  skipIfRefereeFails(await trafficFault(REFEREE))
  for (const path of DAEMON_PATHS) expect(await trafficFault(path), path.name).toBeNull()
  // A daemon that sends no batches would pass without exercising the offloads of the card.
  const { features } = await host.status()
  if (!setUp.mayRefuseBatches) expect(features['udp-gso']).toMatchObject({ on: true })
  // None of these cards is faulty, and ordinary loss must not be blamed on batches.
  expect(host.loggedEvents.slice(earlierEvents)).not.toContain('batches-lost')
})

// A pod that floods a slow card must not queue more there through the daemon than through the kernel's VXLAN. A qdisc counts
// a batch as one packet, so its own limit lets it hold many times as many bytes, and all traffic of the host waits behind them.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type CardHost, type Path, REFEREE, sharedCardHost, TO_KERNEL_PEER } from '../support/boards/cards/card-host.ts'
import { enterSetUp } from '../support/boards/cards/set-ups.ts'
import { trafficFault } from '../support/boards/cards/traffic.ts'
import { NamespaceSocket } from '../support/host/namespace-socket.ts'

const FLOOD_PORT = 7002
const FLOOD_SECONDS = 15
/** Batches and single frames do not fill a queue to exactly the same level. */
const TOLERANCE = 1.25

const hostFor = sharedCardHost()

/** Returns the most bytes that waited in the qdisc during a flood. The card is slow enough for any emulated CPU to fill it. */
async function longestBacklog(host: CardHost, qdisc: string, { namespace, peerAddress }: Path): Promise<number> {
  const receiver = NamespaceSocket.udp(namespace, { from: [peerAddress, FLOOD_PORT] })
  await host.shell(`tc qdisc add dev e1000 root handle 1: htb default 1
    tc class add dev e1000 parent 1: classid 1:1 htb rate 1mbit
    tc qdisc add dev e1000 parent 1:1 ${qdisc}`)
  try {
    const flood = host.startInPod('flood', peerAddress, String(FLOOD_PORT), String(FLOOD_SECONDS))
    let longest = 0
    while (flood.output.exitCode === null) {
      await pause(500)
      const [root] = JSON.parse(await host.shell('tc -statistics -json qdisc show dev e1000 root'))
      longest = Math.max(longest, root.backlog)
    }
    expect(await flood.ended).toMatchObject({ exitCode: 0, stderr: '' })
    return longest
  } finally {
    receiver.close()
    await host.shell('tc qdisc delete dev e1000 root')
  }
}

test.for(['pfifo_fast', 'fq'])(
  "a UDP flood queues no more in %s than over the kernel's VXLAN",
  async (qdisc, context) => {
    const host = hostFor(context)
    await enterSetUp(host, { device: 'e1000' })
    // This also resolves the neighbours, and lets Node compile the engine.
    for (const path of [REFEREE, TO_KERNEL_PEER]) expect(await trafficFault(path), path.name).toBeNull()

    const kernelBytes = await longestBacklog(host, qdisc, REFEREE)
    const daemonBytes = await longestBacklog(host, qdisc, TO_KERNEL_PEER)
    console.log(`longest backlog in ${qdisc}: ${kernelBytes} bytes from the kernel, ${daemonBytes} from the daemon`)
    expect(daemonBytes, 'the flood reaches the card').toBeGreaterThan(0)
    expect(daemonBytes).toBeLessThanOrEqual(TOLERANCE * kernelBytes)
    expect(await trafficFault(TO_KERNEL_PEER), 'after the flood').toBeNull()
  },
)

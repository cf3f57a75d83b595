// The TCP transfers of a soak, which are compared by SHA-256.
import { setTimeout as delay } from 'node:timers/promises'
import { expectTransfer, startTransfer } from '../lab/transfer.ts'
import { killProcessesIn, type SoakHost } from './soak-host.ts'

const MEBIBYTES = 4
/** After an outage TCP may wait two minutes before it sends again. */
const LIMIT_MS = 300_000

/** Sends from each pod to the next one. */
export async function expectRingOfTransfers(hosts: readonly SoakHost[]): Promise<void> {
  const transfers = hosts.map((from, index) => {
    const to = hosts[(index + 1) % hosts.length]!
    return withinLimit(from, to, expectTransfer(podOf(from), podOf(to), MEBIBYTES))
  })
  await Promise.all(transfers)
}

/**
 * Starts a transfer that lasts through the events of a round. The returned function takes the hosts that are ready
 * afterwards, and checks the transfer if the receiving pod still exists among them. It resolves with whether it did.
 */
export async function startLongTransfer(from: SoakHost, to: SoakHost, seconds: number) {
  const { pod } = to
  const transfer = await startTransfer(podOf(from), podOf(to), { mebibytes: 4 * MEBIBYTES, seconds, held: true })
  await withinLimit(from, to, transfer.connected)
  return async (ready: readonly SoakHost[]): Promise<boolean> => {
    const hasSurvived = ready.includes(to) && to.pod === pod
    if (hasSurvived) await withinLimit(from, to, transfer.finish())
    else for (const host of [from, to]) await killProcessesIn(host.podNamespace)
    return hasSurvived
  }
}

function podOf({ podNamespace, pod }: SoakHost) {
  return { namespace: podNamespace, address: pod!.address }
}

async function withinLimit(from: SoakHost, to: SoakHost, work: Promise<unknown>): Promise<void> {
  const late = delay(LIMIT_MS, null, { ref: false }).then(() => {
    throw new Error(`it has not ended within ${LIMIT_MS / 1000} s`)
  })
  try {
    await Promise.race([work, late])
  } catch (error) {
    throw new Error(`intact transfers: from ${from.name} to ${to.name}: ${(error as Error).message}`)
  }
}

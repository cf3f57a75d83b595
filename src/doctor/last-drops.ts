// The last drops of the daemon for the bundle: their steps, without the bytes of the packets.
import { formatIpv6 } from '../../dataplane/index.ts'
import { apiSocketOf } from '../instances/daemon-arguments.ts'
import { readLastDrops } from '../trace/trace-stream.ts'
import type { NodeView } from './node-view.ts'

/** Returns a line for each drop, or the reason for which they cannot be read. */
export async function lastDropsText({ status, stateDirectory }: NodeView): Promise<string> {
  try {
    const { drops, wallOffsetNs } = await readLastDrops(apiSocketOf(status?.pid ?? null, stateDirectory))
    const lines = drops.map((recorded) => {
      const time = new Date(Number(recorded[0]!.timeNs + wallOffsetNs) / 1e6)
      const steps = recorded.map(({ step }) => step)
      return JSON.stringify({ time, steps }, (_, value) => (typeof value === 'bigint' ? formatIpv6(value) : value))
    })
    return `${lines.join('\n')}\n`
  } catch (error) {
    return `${(error as Error).message}\n`
  }
}

// The last drops of the daemon for the bundle: addresses, ports and steps, without the bytes of the packets.
import { describeLayers, formatAddress, formatMac, type RecordedStep } from '../../dataplane/index.ts'
import { readLastDrops } from '../trace/trace-stream.ts'
import { type NodeView, socketOfView } from './node-view.ts'

const ADDRESS_FIELDS = ['address', 'underlayAddress', 'source', 'destination', 'to']
const FLOW_FIELDS = /^(source|destination)(Port)?$|^(protocol|nextHeader)$/

/** Returns a line of JSON for each drop, or the reason for which they cannot be read. */
export async function lastDropsText(view: Pick<NodeView, 'status' | 'stateDirectory'>): Promise<string> {
  try {
    const { drops, wallOffsetNs } = await readLastDrops(socketOfView(view))
    const lines = drops.map((recorded) => {
      const time = new Date(Number(recorded[0]!.timeNs + wallOffsetNs) / 1e6)
      const steps = recorded.map(({ step }) => step)
      return JSON.stringify({ time, flow: flowOf(recorded), steps }, readable)
    })
    return `${lines.join('\n')}\n`
  } catch (error) {
    return `${(error as Error).message}\n`
  }
}

/** `null` for a frame that was dropped before its inner packet was found. */
function flowOf(recorded: readonly RecordedStep[]): string | null {
  const bytes = recorded.find(({ step }) => step.kind === 'tun-read' || step.kind === 'decap')?.bytes
  if (bytes?.[0] === undefined) return null
  return describeLayers(bytes, 0, bytes.length, bytes[0] >> 4 === 6 ? 'ipv6' : 'ipv4')
    .filter(({ name }) => FLOW_FIELDS.test(name))
    .map(({ name, value }) => `${name}=${value}`)
    .join(' ')
}

function readable(name: string, value: unknown): unknown {
  if (name === 'mac') return formatMac(value as number)
  return ADDRESS_FIELDS.includes(name) ? formatAddress(value as number | bigint) : value
}

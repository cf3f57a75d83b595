// The last drops of the daemon for the bundle: addresses, ports and steps, without the bytes of the packets.
import { describeLayers, type RecordedStep } from '../../dataplane/index.ts'
import { stepFields } from '../trace/journey/json-lines.ts'
import { ipLayerByVersion } from '../trace/packet-summary.ts'
import { readLastDrops } from '../trace/trace-stream.ts'
import { type NodeView, socketOfView } from './node-view.ts'

const NO_BYTES = new Uint8Array(0)
const FLOW_FIELDS = /^(source|destination)(Port)?$|^(protocol|nextHeader)$/

/** Returns a line of JSON for each drop, or the reason for which they cannot be read. */
export async function lastDropsText(view: Pick<NodeView, 'status' | 'stateDirectory'>): Promise<string> {
  try {
    const { drops, wallOffsetNs } = await readLastDrops(socketOfView(view))
    const lines = drops.map((recorded) => {
      const time = new Date(Number(recorded[0]!.timeNs + wallOffsetNs) / 1e6)
      const steps = recorded.map((one) => stepFields({ ...one, timeNs: one.timeNs + wallOffsetNs, bytes: NO_BYTES }))
      return JSON.stringify({ time, flow: flowOf(recorded), steps })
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
  return describeLayers(bytes, 0, bytes.length, ipLayerByVersion(bytes) ?? 'ipv4')
    .filter(({ name }) => FLOW_FIELDS.test(name))
    .map(({ name, value }) => `${name}=${value}`)
    .join(' ')
}

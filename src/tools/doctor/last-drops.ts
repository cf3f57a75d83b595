// The last drops of the daemon for the bundle: addresses, ports and steps, without the bytes of the packets.

import { describeLayers, type RecordedStep } from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { ipLayerByVersion } from '../capture/packet-summary.ts'
import { type NodeView, socketOfView } from '../node/node-view.ts'
import { stepFields } from '../trace/journey/json-lines.ts'
import { readLastDrops } from '../trace/trace-stream.ts'

const NO_BYTES = new Uint8Array(0)
const FLOW_FIELDS = /^(source|destination)(Port)?$|^(protocol|nextHeader|vni)$/

/** Returns a line of JSON for each drop, or the reason for which they cannot be read. */
export async function lastDropsText(view: Pick<NodeView, 'status' | 'stateDirectory'>): Promise<string> {
  try {
    const { drops, wallOffsetNs } = await readLastDrops(socketOfView(view))
    const tunnel = view.status !== null && backendOf(view.status).headers.includes('vxlan') ? 'vxlan' : undefined
    const lines = drops.map((recorded) => {
      const time = new Date(Number(recorded[0]!.timeNs + wallOffsetNs) / 1e6)
      const steps = recorded.map((one) => stepFields({ ...one, timeNs: one.timeNs + wallOffsetNs, bytes: NO_BYTES }))
      return JSON.stringify({ time, flow: flowOf(recorded, tunnel), steps })
    })
    return `${lines.join('\n')}\n`
  } catch (error) {
    return `${inOneLine(error)}\n`
  }
}

/** A frame that was dropped before decapsulation is read from its `tunnel` header on. `null` without any bytes. */
function flowOf(recorded: readonly RecordedStep[], tunnel: 'vxlan' | undefined): string | null {
  const inner = recorded.find(({ step }) => step.kind === 'tun-read' || step.kind === 'decap')
  const bytes = (inner ?? recorded.find(({ step }) => step.kind === 'receive'))?.bytes
  if (bytes?.[0] === undefined) return null
  const ip = ipLayerByVersion(bytes) ?? 'ipv4'
  return describeLayers(bytes, 0, bytes.length, inner === undefined ? (tunnel ?? ip) : ip)
    .filter(({ name }) => FLOW_FIELDS.test(name))
    .map(({ name, value }) => `${name}=${value}`)
    .join(' ')
}

// The state of a daemon's engine as data, with which the tools predict what the engine does with a packet.
import type {
  DataplaneSettings,
  EngineSettings,
  ForwardingEntry,
  TableAdditions,
  UnderlayAddress,
} from '../../../dataplane/index.ts'
import type { BatchProbeTarget } from '../../host/echo-frame.ts'

/** All that determines the decisions of the engine of one tunnel. `askEngines` (daemon-tables.ts) reads those of a daemon. */
export interface EngineState {
  readonly settings: EngineSettings & Pick<DataplaneSettings, 'encapsulation' | 'vni' | 'mac' | 'underlayAddress'>
  /** The UDP port of the tunnel. */
  readonly port: number
  /** `forwardingEntries` (lease/peer-vtep.ts) derives them from leases. */
  readonly entries: readonly ForwardingEntry[]
  /** `planTable` (backend/routes/table-additions.ts) derives them from leases and routes. Default: none. */
  readonly additions?: TableAdditions | undefined
  readonly generation: number
  /** The largest inner packet towards a peer, in bytes, where outer DF is set and the path is limited. Default: none. */
  readonly pathLimits?: readonly (readonly [peer: UnderlayAddress, bytes: number])[]
}

/** Returns how to probe a peer with the largest packets that the engine sends it; `null` if the engine has no such peer. */
export function batchProbeTarget(engine: EngineState, address: UnderlayAddress): BatchProbeTarget | null {
  const { settings, entries, pathLimits = [] } = engine
  const peer = entries.find(({ vtep }) => vtep.underlayAddress === address)
  if (peer === undefined) return null
  const source = typeof peer.prefix.address === 'number' ? settings.overlayAddress : settings.overlayIpv6
  if (source === null) return null
  const packetBytes = new Map(pathLimits).get(address) ?? settings.mtuBytes
  return { tunnel: settings, source, peer, packetBytes }
}

// Explains why an engine, or the kernel's VTEP for which it stands, drops a packet.

import { DROP_REASONS, formatMac, type RemoteVtep } from '../../../dataplane/index.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { tunnelTransport, usesTransport } from '../../host/tunnel-transport.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { staleMacRemedy } from '../node/faults/peers.ts'
import { sourceRemedy } from '../node/faults/source-remedy.ts'
import type { EngineResult } from '../trace/simulate.ts'
import { stepSentence } from '../trace/view/step-text.ts'
import { DECIDED_BY } from './engine-steps.ts'
import { lastChange, missingLease, peerWithAddress } from './leases.ts'
import type { ImaginedPacket } from './packet.ts'
import { advice, type Decision, type Details, type PacketPath } from './path.ts'
import type { Stack } from './stack.ts'

interface Drop {
  readonly stack: Stack
  readonly isKernel: boolean
  readonly engine: EngineState
  readonly simulation: EngineResult
  readonly inner: ImaginedPacket
  /** Absent for an outbound drop. */
  readonly outer?: ImaginedPacket
  /** The entry that the sender has used; absent for an outbound drop. */
  readonly vtep?: RemoteVtep
}

export function recordDrop(path: PacketPath, drop: Drop): null {
  const reason = drop.simulation.dropped!
  const { about } = DROP_REASONS[reason]
  const record = path.at(drop.stack.name, DECIDED_BY[reason] ?? (drop.vtep === undefined ? 'encap' : 'decap'), reason)
  const { notes = [], remedy = `See docs/troubleshooting/dataplane.md#${reason} for the usual causes.` } =
    remedyFor(drop)
  if (drop.isKernel) return record.drop(`the kernel drops the packet: ${about}`, { notes, remedy })
  const steps = drop.simulation.steps.filter(({ kind }) => kind === DECIDED_BY[reason] || kind === 'icmp-answer')
  return record.drop(`${reason}: ${about}`, { reason, notes: [...steps.map(stepSentence), ...notes], remedy })
}

function remedyFor({ stack, engine, simulation, inner, outer, vtep }: Drop): Pick<Decision, 'notes' | 'remedy'> {
  const { vni, mac } = engine.settings
  switch (simulation.dropped) {
    case 'no-route': {
      const missing = missingLease(stack, inner.destination)
      const kernel = "flannel with the kernel's VTEP has no route either: the packet would follow the default route"
      const ofLease = missing && { ...missing, notes: [...(missing.notes ?? []), kernel] }
      return routeRemedy(stack, inner) ?? ofLease ?? {}
    }
    case 'link-local-or-multicast':
      return routeRemedy(stack, inner) ?? {}
    case 'too-big':
      return {
        remedy: `Send packets of at most ${simulation.steps.find((step) => step.kind === 'fit')?.mtuBytes} bytes.`,
      }
    case 'vni-unknown':
      return {
        notes: [`the frame has VNI ${vtep?.vni}, ${stack.name} has VNI ${vni}`],
        remedy: 'Restart the daemon whose VNI differs from the VNI in the network config.',
      }
    case 'inner-destination-mac':
      return {
        notes: [`the frame is for ${formatMac(vtep!.mac)}, ${stack.name} has ${formatMac(mac)}`],
        remedy: staleMacRemedy(stack.name, outer!.source),
      }
    case 'unknown-peer':
    case 'inner-destination-foreign':
    case 'inner-source-spoofed': {
      const missing = missingLease(stack, inner.source)
      const kernel = "the kernel's VTEP checks no sources, and would accept the packet"
      const rejection = { outerSource: outer!.source, innerSource: inner.source, reason: simulation.dropped }
      const remedy =
        missing?.remedy ?? sourceRemedy(rejection, stack.view?.status?.peers ?? [], stack.view?.status?.setupRole)
      return { remedy, notes: [...(missing?.notes ?? lastChange(stack, inner.source)), kernel] }
    }
    default:
      return {}
  }
}

/** Returns why the engine does not follow the route of the packet; `undefined` if no such route is known. */
export function routeRemedy(stack: Stack, packet: ImaginedPacket): Details | undefined {
  const status = stack.view?.status
  const isToPeer = peerWithAddress(stack, packet.destination) !== undefined
  if (isToPeer && status?.node && usesTransport(packet, tunnelTransport(backendOf(status), status.node.port))) {
    const remedy = `Add a route to ${packet.destination} through the underlay interface.`
    return { notes: ['a route sends the outer packets of the tunnel back into the tunnel'], remedy }
  }
  const found = status?.conditions.find(
    ({ about, data }) => about === 'route' && covers(String(data.destination), packet.destination),
  )
  return found && { notes: [found.message], ...advice(found.remedy) }
}

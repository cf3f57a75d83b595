// Finds the daemons that `trace` reads: that of this node, those of a lab, or those behind given sockets.

import { FlanneletteError, usageError } from '../../base/errors.ts'
import { DEFAULT_STATE_DIRECTORY } from '../../config/flag-table.ts'
import { currentNamespace } from '../../learn/lab/lab-state.ts'
import { type FoundDaemons, labDaemons } from '../../learn/lab/traced-daemons.ts'
import type { StatusLocation } from '../../model/instances/status-source.ts'
import { connectionsRemedy, daemonAt } from '../../tools/trace/journey/live.ts'
import { flannelProgram } from '../flanneld.ts'
import type { Subject } from '../subject.ts'

/** @throws FlanneletteError */
export async function daemonsToTrace(subject: Subject, filter = ''): Promise<FoundDaemons> {
  if (subject.kind === 'lab') return labDaemons(subject.name, null, filter)
  const { kind, labHost, isImplied, stateDirectory } = subject
  if (labHost !== null && isImplied) return labDaemons(labHost.lab, currentNamespace(), filter)
  if (kind === 'node') return daemonsAt([{ stateDirectory }], filter)
  // The code is the one by which scripts learn that our daemon is absent.
  const message = `this node runs ${flannelProgram() ?? 'flanneld'}, which cannot trace packets`
  throw new FlanneletteError('daemon-unreachable', message, { remedy: connectionsRemedy(filter) })
}

/** @throws FlanneletteError */
export function daemonsBehind(sockets: readonly string[], filter = ''): Promise<FoundDaemons> {
  const locations = sockets.map((apiSocket) => ({ stateDirectory: DEFAULT_STATE_DIRECTORY, apiSocket }))
  return daemonsAt(locations, filter)
}

async function daemonsAt(locations: readonly StatusLocation[], filter: string): Promise<FoundDaemons> {
  const daemons = await Promise.all(locations.map((location) => daemonAt(location, undefined, filter)))
  if (new Set(daemons.map(({ node }) => node.name)).size < daemons.length) {
    throw usageError('two sockets lead to the same node', 'Give only one socket for each node.')
  }
  return { daemons, names: new Map(), skipped: [] }
}

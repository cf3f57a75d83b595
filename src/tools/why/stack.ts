// One network stack on the path of a packet: a node, or a namespace of a lab. `why` knows nothing else of a host.

import type { InNamespace } from '../../host/command.ts'
import { type KernelQueries, kernelQueries } from '../../host/kernel-queries.ts'
import type { HostSnapshot } from '../../host/snapshot.ts'
import { askEngines, askHistory } from '../../model/api/daemon-tables.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import type { History } from '../../model/api/history.ts'
import { type NodeView, socketOfView } from '../node/node-view.ts'
import type { PathNode } from './hops/hop-list.ts'

export interface Stack extends HostSnapshot {
  /** In decisions. */
  readonly name: string
  /** In hops. */
  readonly pathNode: PathNode
  /** Of the router of a cloud: the number of tables whose routes the daemons write. */
  readonly cloudTables?: number
  /** Set if the other stacks of the path can be read too. */
  readonly isInLab?: boolean
  readonly kernel: KernelQueries
  /** `null` for a pod or a router. */
  readonly view: NodeView | null
  readonly engines: readonly EngineState[]
  /** `null` unless a daemon answers. */
  readonly history: History | null
}

/**
 * Adds the tables of the daemon to a snapshot that was read in the namespace `where`.
 * @throws FlanneletteError `daemon-unreachable` for a daemon of version 0.1.0
 */
export async function stackOf(
  member: Pick<Stack, 'name' | 'pathNode' | 'view'>,
  host: HostSnapshot,
  where: InNamespace = {},
): Promise<Stack> {
  const { view } = member
  const socket = view?.alive && view.answers !== false && !view.flanneld ? socketOfView(view) : null
  const [engines, history] = await Promise.all([
    socket === null ? [] : askEngines(socket),
    socket === null ? null : askHistory(socket),
  ])
  return { ...host, ...member, kernel: kernelQueries(host.rules, where), engines, history }
}

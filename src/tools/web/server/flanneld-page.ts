// The page of a node of flanneld. It has the tables and the path of an imagined packet, but no recorded packets.

import { usageError } from '../../../base/errors.ts'
import { cached } from '../../../base/memoize.ts'
import type { GivenFlags } from '../../../config/flag-values.ts'
import type { ListenAddress } from '../../../config/options.ts'
import { askDoctor } from '../../doctor/ask-doctor.ts'
import type { FlanneldView } from '../../flanneld/view.ts'
import { connectionsRemedy } from '../../trace/journey/live.ts'
import { askNode } from '../../why/question.ts'
import type { ClusterSnapshot } from '../cluster.ts'
import { nodeVerdict } from '../node-verdict.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { followConnections } from './follow-connections.ts'
import { nameOnPage, nodeSnapshot, readNodeNetwork, readOwnTables } from './node-page.ts'
import { PODS_LIFETIME_MS, type PodTables, readPodTables } from './node-pods.ts'
import { WebServer } from './web-server.ts'

/** An open page asks each second, and each reading lists all leases of the store. */
const VIEW_LIFETIME_MS = 5000

/** `given` and `doctorFlags` make the trace and doctor read the same node. @throws FlanneletteError `port-busy` */
export function serveFlanneldPage(
  address: ListenAddress,
  askView: () => Promise<FlanneldView>,
  given: GivenFlags,
  doctorFlags: readonly string[],
): Promise<WebServer> {
  const readView = cached(askView, VIEW_LIFETIME_MS)
  const readPods = cached(readPodTables, PODS_LIFETIME_MS)
  const refuseRecording = async (): Promise<never> => {
    throw usageError('flanneld records no packets', connectionsRemedy(''))
  }
  const reader: ClusterReader = {
    snapshot: async () => snapshotOf(await readView(), await readPods()),
    verdict: (signal) => askDoctor(doctorFlags, signal).then(nodeVerdict),
    connections: (signal) => followConnections({ flanneldFlags: [...given] }, signal),
    trace: refuseRecording,
    way: refuseRecording,
    tables: async (host) => readOwnTables(host, (await readView()).status, null),
    network: async (about) => readNodeNetwork((await readView()).status, null, about, await readPods()),
    async why(from, to, packet) {
      const view = await readView()
      return askNode(view, from, to, packet, nameOnPage(view.status))
    },
  }
  return new WebServer(reader).listen(address, '--web-listen')
}

function snapshotOf({ status, flanneld }: FlanneldView, pods: PodTables): ClusterSnapshot {
  const snapshot = nodeSnapshot(status, pods)
  const [own, ...peers] = snapshot.hosts
  const problems = flanneld.findings.filter(({ remedy }) => remedy !== null)
  const messages = problems.map(({ severity, message }) =>
    severity === 'unseen' ? `not checked: ${message}` : message,
  )
  const state = problems.some(({ severity }) => severity === 'error') ? 'not-ready' : 'ready'
  return { ...snapshot, hosts: [{ ...own!, state, conditions: [...messages, ...own!.conditions] }, ...peers] }
}

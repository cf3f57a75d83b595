// The passages that the firewall of a node must have. They follow from the needed flows alone, so they are the same whatever
// rules the host has.

import { lookup } from 'node:dns/promises'
import { recordedEngine } from '../../host/container-engine.ts'
import { needsKnownPeer } from '../../host/firewall/remedy/admitted-hosts.ts'
import { type Passage, passagesOf, withoutOwnAddress } from '../../host/firewall/remedy/passage.ts'
import { type Flow, MAX_CHECKED_PEERS } from '../../host/flows.ts'
import { readHost } from '../../host/snapshot.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import { nameServerOf } from '../../names/name-plan.ts'
import { type HostRoles, neededFlows } from '../../tools/doctor/needed-flows.ts'
import type { NodeView } from '../../tools/node/node-view.ts'
import { httpsUrl, readMemberPort, storePorts } from '../etcd/layout.ts'

/** @param memberPort the port for clients of the member on this host */
export async function readRoles(view: NodeView, ipMasq: boolean, memberPort = readMemberPort()): Promise<HostRoles> {
  const { stateDirectory, status } = view
  const hasNames = status !== null && recordedEngine(stateDirectory) !== null
  const { members, learners } = new KnownMembers(stateDirectory).read()
  return {
    ...(await readHost(['links', 'routes', 'settings', 'configuredBridges'])),
    storePorts: memberPort === null ? undefined : storePorts(memberPort),
    storeUrls: (await Promise.all([...members, ...learners].map(withAddresses))).flat(),
    nameServer: hasNames ? nameServerOf(status)?.address : undefined,
    view,
    ipMasq,
  }
}

/** A member may have a DNS name. While that does not resolve, etcd refuses the member too. */
async function withAddresses(url: string): Promise<string[]> {
  const found = await lookup(hostIn(url), { all: true }).catch(() => [])
  return found.map(({ address }) => httpsUrl(address, Number(new URL(url).port)))
}

/** Returns the flows with the present peers, and with those that may join later. */
export function flowsToOpen(roles: HostRoles): Flow[] {
  const { view } = roles
  const groups = Array.from({ length: Math.ceil(view.peers.length / MAX_CHECKED_PEERS) }, (_, index) =>
    view.peers.slice(index * MAX_CHECKED_PEERS, (index + 1) * MAX_CHECKED_PEERS),
  )
  const flows = [[], ...groups].flatMap((peers) => {
    const { storeClients, storeMembers, neighbours: _, ...others } = neededFlows({ ...roles, view: { ...view, peers } })
    // These rules follow each change of the members, so they need not admit the members' whole network.
    const ofMembers = storeMembers.flatMap((flow) => (flow.isForLater ? [] : { ...flow, underlayNetwork: undefined }))
    // A host needs the store before any node knows its address. The store admits no client without a certificate.
    const ofAnyClient = storeClients.map((flow): Flow => ({ ...flow, admitsAll: true }))
    return [...Object.values<readonly Flow[]>(others).flat(), ...ofMembers, ...ofAnyClient]
  })
  return flows.filter((flow) => !flow.isBridgeAssumed && !needsKnownPeer(flow))
}

/**
 * Each passage has at most one source and one destination, so no prefix stands for several peers. Both firewalls accept replies.
 * An operator who restricts outgoing packets has done so on purpose.
 */
export function wantedPassages(roles: HostRoles): Passage[] {
  return flowsToOpen(roles)
    .flatMap((flow) => passagesOf([flow]))
    .filter(({ direction, isReply }) => direction !== 'output' && !isReply)
    .map((passage) => withoutOwnAddress(passage, passage.direction))
}

// What a node's leases say about an address: its peer, or the nearest subnets and what happened to its own.

import { formatPrefix } from '../../../dataplane/index.ts'
import { memoizeByObject, memoizeByText } from '../../base/memoize.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { podBridgeFaults, podsWithin } from '../../host/faults/pod-links.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { historyOfAddress } from '../../model/api/history.ts'
import { hasPublicAddress, type LeaseStatus } from '../../model/status/lease-status.ts'
import { addressAndName } from '../../model/status/node-names.ts'
import type { PeerView } from '../node/node-view.ts'
import { leaseSubnets } from '../node/path.ts'
import { nearestSubnets } from '../node/target.ts'
import { addressValue } from './packet.ts'
import type { Decision } from './path.ts'
import type { Stack } from './stack.ts'

function holds({ subnet, ipv6Subnet }: LeaseStatus, address: string): boolean {
  return covers(subnet, address) || (ipv6Subnet !== null && covers(ipv6Subnet, address))
}

export function peerHolding({ view }: Stack, address: string): PeerView | undefined {
  return (view && holderAmong(view.peers)(address)) ?? undefined
}

const MAX_KNOWN_ADDRESSES = 1024

/** Each step of each packet asks for the same addresses again. */
const holderAmong = memoizeByObject((peers: readonly PeerView[]) =>
  memoizeByText((address) => peers.find((peer) => holds(peer, address)) ?? null, MAX_KNOWN_ADDRESSES),
)

export function peerWithAddress({ view }: Stack, publicAddress: string): PeerView | undefined {
  return view?.peers.find((peer) => hasPublicAddress(peer, publicAddress))
}

export function isInOwnSubnet({ view }: Stack, address: string): boolean {
  const lease = view?.status?.lease
  return lease != null && holds(lease, address)
}

export function podNetworkOf({ view }: Stack, address: string): string | undefined {
  const node = view?.status?.node
  return [node?.network, node?.ipv6Network].find((network) => network && covers(network, address)) ?? undefined
}

export function isInPodNetwork(stack: Stack, address: string): boolean {
  return podNetworkOf(stack, address) !== undefined
}

/** Returns the fault of the bridge behind which an address of this node's subnet lies. */
export function bridgeFaultFor(stack: Stack, address: string): HostFault | undefined {
  if (!isInOwnSubnet(stack, address)) return undefined
  const bridge = podsWithin(stack, address)[0]?.port.master
  return bridgeFaultsOf(stack).find(({ device }) => bridge === undefined || device === bridge)
}

/** doctor follows many packets through one host, and these faults depend on all of its pods. */
const bridgeFaultsOf = memoizeByObject((stack: Stack): HostFault[] => {
  const subnets = leaseSubnets(stack.view!.status!.lease!).map((subnet) => ({ subnet }))
  return podBridgeFaults(stack, subnets)
})

/** Returns `undefined` unless the address lies in the pod network and in no lease that the node uses. */
export function missingLease(stack: Stack, address: string): Pick<Decision, 'notes' | 'remedy'> | undefined {
  const status = stack.view?.status
  const isOfPods = isInPodNetwork(stack, address)
  if (!status || !isOfPods || isInOwnSubnet(stack, address) || peerHolding(stack, address)) return undefined
  const leftOut = status.leftOut.filter(({ subnet }) => covers(subnet, address))
  const around = nearestSubnets(status.peers, addressValue(address))
  const nearest = around.map(({ subnet, peer }) => `${formatPrefix(subnet)} at ${addressAndName(peer)}`)
  const notes = [
    `nearest peers: ${nearest.join(', ') || 'none'}`,
    ...lastChange(stack, address),
    ...leftOut.map(({ subnet, publicIp, detail }) => `${subnet} at ${publicIp} is left out: ${detail}`),
    ...(status.store.reachable ? [] : [`the table may be out of date: ${status.store.why}`]),
  ]
  if (leftOut.length > 0)
    return {
      notes,
      remedy: step(
        `The lease for ${address} exists, but is refused. Find out how to correct it.`,
        sh`flannelette doctor`,
      ),
    }
  const command = stack.view?.flanneld ? sh`flannelette doctor` : sh`flannelette status`
  const remedy = steps(
    `No node has a usable lease for ${address}, so first check that the address is right.`,
    step('If a node should have that address, check the node.', command, 'that node'),
  )
  return { notes, remedy }
}

/** Returns a note on the last change of the address's subnet, unless that only added it. */
export function lastChange({ name, history }: Stack, address: string): string[] {
  const generations = history === null ? [] : historyOfAddress(history, addressValue(address)).generations
  const last = generations.findLast(({ changes }) => changes.length > 0)
  return (last?.changes ?? [])
    .filter(({ kind }) => kind !== 'added')
    .map(({ kind, subnets, detail }) => `${name} ${kind} ${subnets.join(' and ')} at ${last?.time}: ${detail}`)
}

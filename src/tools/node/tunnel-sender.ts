// The node of a status and its peers as senders of tunnel packets.
import { memoizeByObject } from '../../base/memoize.ts'
import type { TunnelSender } from '../../host/source-ports.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { NodeView, PeerView } from './node-view.ts'

/** `port`: that of the tunnel. The view must have a status. */
export function senderOf({ status, flanneld }: NodeView, port: number): TunnelSender {
  const { dataplane, driver, sourcePorts: reported }: DaemonStatus = status!
  // Up to version 0.8 a daemon reports no ports. Its driver `raw` has those of the kernel.
  const isUserspace =
    flanneld === undefined && dataplane === 'userspace' && (reported !== undefined || driver !== 'raw')
  return { encapsulation: backendOf(status!).encapsulation, port, isUserspace, reported }
}

const byAddress = memoizeByObject((peers: readonly PeerView[]): ReadonlyMap<string, PeerView> => {
  const entries = peers.flatMap((peer) =>
    [peer.publicIp, peer.publicIpv6 ?? peer.publicIp].map((address) => [address, peer] as const),
  )
  return new Map(entries)
})

export function peerAt(peers: readonly PeerView[], address: string): PeerView | undefined {
  return byAddress(peers).get(address)
}

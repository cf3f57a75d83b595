// Checks whether this node or a silent peer has published an address that does not lead to it.
import { shellCommand } from '../../../base/shell-command.ts'
import { linkWithAddress } from '../../../host/links.ts'
import { awaitsHub, hubNameOf } from '../../../model/status/hub.ts'
import { error, type Finding, ok, oneForAllPeers, type PeerFinding, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'
import { ownAddressFinding, peerAddressFinding } from '../node-addresses.ts'
import { firstHostDoubt, sharedAddressFault } from '../ping/published-address.ts'
import { hasAnsweredProbe, silentPeers } from '../responding-peers.ts'

export function peerAddresses(facts: Facts): Finding[] {
  const { status } = facts.view
  if (status === null) return []
  // No packet goes to the address of a peer behind the hub.
  const silent = silentPeers(facts).filter((peer) => hubNameOf(peer) === undefined && !awaitsHub(peer, status))
  const answering = facts.respondingNodeAddresses ?? []
  const compared = status.lease && { links: facts.links, own: status.lease, program: status.launch?.program, answering }
  const isCutOff = silent.length > 0 && !hasAnsweredProbe(facts)
  const ofThisNode = compared && isCutOff ? ownAddressFinding(silent, compared) : null
  const own: Finding[] = ofThisNode === null ? [] : [{ ...ofThisNode, place: 'nic' }]
  if (ofThisNode?.severity === 'error') return own
  const found = silent.flatMap((lease): PeerFinding[] => {
    const peer = lease.publicIp
    const holder = linkWithAddress(facts, peer)
    if (holder !== undefined) {
      const { cause, remedy } = sharedAddressFault(peer, status, holder.ifname)
      return [{ key: peer, peer, finding: error(cause, remedy) }]
    }
    const ofNode = compared && peerAddressFinding(lease, compared)
    if (ofNode !== null) return [{ key: peer, peer, finding: ofNode }]
    if (facts.movedStoreAddress !== undefined) {
      const join = shellCommand('flannelette', 'join', facts.movedStoreAddress)
      // If some peers answer, the move may be long past.
      const finding = isCutOff ? error : warning
      const message = `the peer at ${peer} is silent, and may not know the new address of this first host`
      return [{ key: join, peer, finding: finding(message, `run on each node that does not reach the store: ${join}`) }]
    }
    // The check `store` has the advice for a store that does not answer.
    const doubt = status.store.reachable ? firstHostDoubt(peer, status) : null
    if (doubt === null) return []
    return [{ key: doubt, peer, finding: warning(`the peer at ${peer} may publish the wrong address`, doubt) }]
  })
  return own.length + found.length > 0
    ? [...oneForAllPeers(found), ...own]
    : [ok('no peer is known to publish a wrong address')]
}

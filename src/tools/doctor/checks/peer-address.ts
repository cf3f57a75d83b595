// Checks whether a silent peer has published an address that does not lead to it.
import { answersBy } from '../answering-peers.ts'
import type { Facts } from '../facts.ts'
import { error, type Finding, ok, oneForAllPeers, type PeerFinding, warning } from '../finding.ts'
import { firstHostDoubt, sharedAddressFault } from '../ping/published-address.ts'

export function peerAddresses(facts: Facts): Finding[] {
  const { status, peers } = facts.view
  if (status === null) return []
  const answers = answersBy('publicIp', facts)
  const own = facts.links.flatMap(({ addr_info = [] }) => addr_info.map(({ local }) => local))
  const silent = peers.filter(({ publicIp }) => answers.get(publicIp) === false)
  const found = silent.flatMap(({ publicIp: peer }): PeerFinding[] => {
    if (own.includes(peer)) {
      const { cause, remedy } = sharedAddressFault(peer, status)
      return [{ key: peer, peer, finding: error(cause, remedy) }]
    }
    // The check `store` has the advice for a store that does not answer.
    const doubt = status.store.reachable ? firstHostDoubt(peer, status) : null
    if (doubt === null) return []
    return [{ key: doubt, peer, finding: warning(`the peer at ${peer} may publish the wrong address`, doubt) }]
  })
  return found.length > 0 ? oneForAllPeers(found) : [ok('no peer is known to publish a wrong address')]
}

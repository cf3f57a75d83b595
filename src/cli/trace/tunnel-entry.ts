// A trace cannot show the connections of a peer whose tunnel packets the node drops, so it asks `why` about those at its start.
import { type Remedy, steps } from '../../base/remedy.ts'
import { causeLines } from '../../tools/connections/cause.ts'
import type { TracedNetwork } from './traced-network.ts'

/** Each question reads the host with a dozen programs. Most rules treat all peers alike. */
const MAX_PEERS = 2

/** Resolves with a warning if a rule of the one traced node drops the tunnel of a peer, else with `null`. Never rejects. */
export async function findClosedTunnel({ nodes, peerSubnets, nodeWith, why }: TracedNetwork): Promise<Remedy | null> {
  const addressOf = (subnet: string) => subnet.split('/')[0]!
  const [ownSubnet] = nodes[0]!.subnets
  if (ownSubnet === undefined) return null
  for (const peer of peerSubnets.slice(0, MAX_PEERS).map(addressOf)) {
    // The trace works without this warning.
    const result = await why(peer, addressOf(ownSubnet), {}).catch(() => null)
    const drop = result?.legs[0]?.decisions.find(({ dropsTunnel }) => dropsTunnel)
    if (drop === undefined) continue
    const lines = causeLines({ ...drop, isCertain: true, where: 'on this node' })
    return steps(`no connection from ${nodeWith(peer)} can arrive through the tunnel.`, ...lines)
  }
  return null
}

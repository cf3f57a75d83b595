// Lets the router record the source ports from which the hosts send tunnel packets.
import type { Network } from './network.ts'
import { loadRules, replaceRule } from './rules.ts'

export const FORWARD = 'filter hook forward priority 0'
export const TUNNEL = 'udp dport 8472'

/** Returns a function that ends the recording, and from then on drops the recorded ports or all others. */
export async function recordUsedPorts({ router }: Network): Promise<(ports: 'used' | 'unused') => Promise<void>> {
  await loadRules(
    router.namespace,
    [`${FORWARD}; ${TUNNEL} add @used { iif . udp sport }`],
    ['set used { type iface_index . inet_service; flags dynamic; }'],
  )
  return (ports) =>
    replaceRule(router.namespace, `${TUNNEL} iif . udp sport ${ports === 'used' ? '' : '!='} @used drop`)
}

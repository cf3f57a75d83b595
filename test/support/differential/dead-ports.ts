// Faults of the router that silently drop the tunnel packets of some source ports.
import { expect } from 'vitest'
import type { Network } from './network.ts'
import { loadRules, replaceRule } from './rules.ts'
import { TRAFFIC } from './traffic.ts'
import { FORWARD, recordUsedPorts, TUNNEL } from './used-ports.ts'

/** Marks a packet of the client with the number of its ECMP path. */
const CHOOSE_PATH = `iifname port1 ${TUNNEL} meta mark set jhash udp sport mod 4 seed 1`
/** The inner protocol and TCP flags, at their distances in bits from the outer UDP header. */
const INNER_SYN = {
  ip: '@th,312,8 == 6 @th,504,8 & 2 == 2',
  ip6: '@th,288,8 == 6 @th,664,8 & 2 == 2',
}

/** Records which of four paths the first SYN takes. That path does the most harm if new connections share a port. */
export function recordFirstPath({ router, family }: Network): Promise<void> {
  return loadRules(
    router.namespace,
    [`${FORWARD}; ${CHOOSE_PATH} ${INNER_SYN[family.name]} add @first { meta mark }`],
    ['set first { type mark; flags dynamic; size 1; }'],
  )
}

/** Only one direction fails, because Linux finds no other path for a side that sends nothing but ACKs. */
export function dropFirstPath({ router }: Network): Promise<void> {
  return replaceRule(router.namespace, `${CHOOSE_PATH} meta mark @first drop`)
}

/** Runs 20 transfers, and then drops each source port that either host has used. */
export async function blockUsedPorts(network: Network): Promise<void> {
  const dropPorts = await recordUsedPorts(network)
  const { sent, delivered } = await TRAFFIC['20 transfers'](network, {})
  expect(delivered, 'transfers before the ports are blocked').toBe(sent)
  await dropPorts('used')
}

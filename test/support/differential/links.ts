// The table of links of the differential test: what lies between the two hosts.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { loadChains, MARKS, portChain } from '../../../src/learn/lab/faults/rules.ts'
import { shapeOf } from '../../../src/learn/lab/faults/shaping.ts'
import { startInNamespace } from '../guests/place.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { flannelette } from '../lab/daemon-under-test.ts'
import { until } from '../until.ts'
import { PUBLIC_SITE, ROUTER, SITES } from './addresses.ts'
import { DatagramFlow } from './datagram-flow.ts'
import { blockUsedPorts, dropFirstPath, recordFirstPath } from './dead-ports.ts'
import { ipBatch } from './namespaces.ts'
import type { Network } from './network.ts'
import type { LinkLoss } from './outcome.ts'
import { deliverOneByOne, limitUplink } from './rate-limits.ts'
import { loadRules } from './rules.ts'

const DELAY_MS = 10
const LOSS_PERCENT = 1
const SMALLER_MTU = 1400
const LATE_ROUTE_MS = 3000

export interface Link extends LinkLoss {
  /** It loses no packet. */
  readonly isClean?: boolean
  /** Its router is a guest with fq_codel. */
  readonly needsGuest?: boolean
  /** Super-packets and partial checksums cross it unchanged. */
  readonly isVeth?: boolean
  /** The client has a public address on the router. */
  readonly hasNat?: boolean
  /** Runs before the hosts have a tunnel. */
  prepare?(network: Network): void | Promise<void>
  /** Resolves when the traffic may begin. Default: when a ping has crossed the tunnel. */
  open?(network: Network): Promise<void>
  /** Runs while connections are exchanging requests. */
  beginFault?(network: Network): Promise<void>
}

export const LINKS = {
  fast: { isClean: true },
  veth: { isClean: true, isVeth: true },
  'slow with fq_codel': { isSlow: true, needsGuest: true },
  delayed: { prepare: addDelay },
  lossy: { lossRate: LOSS_PERCENT / 100, beginFault: addLoss },
  'smaller MTU': { prepare: lowerMtu },
  NAT: { isClean: true, hasNat: true, prepare: addNat },
  'NAT with a late route': { prepare: routeToUplink, open: correctRouteLate, blocksPort: true },
  'ECMP with a dead path': { hasDeadPorts: true, prepare: recordFirstPath, beginFault: dropFirstPath },
  'used ports blocked': { hasDeadPorts: true, open: blockUsedPorts },
  'slow uplink': { isSlow: true, prepare: limitUplink },
  'one by one': { isClean: true, prepare: deliverOneByOne },
} satisfies Record<string, Link>

/** Uses the lab's delay line, which needs no netem. */
async function addDelay({ router: { namespace } }: Network): Promise<void> {
  const dropsFile = join(temporaryDirectory(), 'drops')
  const shape = shapeOf([{ delayMs: DELAY_MS }])
  const taps = SITES.map((site) => `delay${site}`)
  const line = startInNamespace(namespace, flannelette('lab', 'delay-line', JSON.stringify({ shape, taps, dropsFile })))
  onTestFinished(async () => {
    line.kill()
    await line.ended
  })
  await until(() => existsSync(dropsFile), { what: 'the delay line', limitMs: 60_000, intervalMs: 20 })
  ipBatch(
    namespace,
    taps.map((tap) => `link set ${tap} txqueuelen ${shape.limitFrames} up`),
  )
  const chains = SITES.flatMap((site) => [
    portChain({ namespace, device: `port${site}` }, 'egress', [`meta mark != ${MARKS.delayed} fwd to "delay${site}"`]),
    portChain({ namespace, device: `delay${site}` }, 'ingress', [
      `meta mark set ${MARKS.delayed} fwd to "port${site}"`,
    ]),
  ])
  await loadChains('delay', chains)
}

function addLoss(network: Network): Promise<void> {
  return loadRules(network.router.namespace, [
    `filter hook forward priority 0; numgen random mod 100 < ${LOSS_PERCENT} drop`,
  ])
}

/** The ports drop larger frames without ICMP. Only a route tells each host the limit. */
function lowerMtu({ router, client, server, family }: Network): void {
  ipBatch(
    router.namespace,
    SITES.map((site) => `link set port${site} mtu ${SMALLER_MTU}`),
  )
  for (const site of [client, server]) {
    const { number } = site === client ? server : client
    const gateway = family.underlay(site.number, ROUTER)
    ipBatch(site.host, [`route add ${family.underlay(number, number)} via ${gateway} mtu ${SMALLER_MTU}`])
  }
}

function addNat(network: Network): Promise<void> {
  const { number } = network.client
  const rules = network.families.flatMap(({ name, underlay }) => {
    const inside = underlay(number, number)
    const outside = underlay(PUBLIC_SITE, number)
    return [
      `nat hook postrouting priority 100; ${name} saddr ${inside} snat ${name} to ${outside} random`,
      `nat hook prerouting priority -100; ${name} daddr ${outside} dnat ${name} to ${inside}`,
    ]
  })
  return loadRules(network.router.namespace, rules)
}

/**
 * Sends packets for the server to an uplink with SNAT, as a router does before its VPN is up. A flow that began then keeps its
 * translation for as long as it has packets, and the VPN does not carry that source.
 */
function routeToUplink(network: Network): Promise<void> {
  const { name, underlay } = network.family
  const { number } = network.server
  const outside = underlay(PUBLIC_SITE, ROUTER)
  ipBatch(network.router.namespace, [
    'link add uplink up arp off type veth peer name provider',
    'link set provider up',
    `route add ${underlay(number, number)} dev uplink`,
  ])
  return loadRules(network.router.namespace, [
    `nat hook postrouting priority 100; oifname uplink snat ${name} to ${outside}`,
    `filter hook postrouting priority 200; oifname port${number} ${name} saddr ${outside} drop`,
  ])
}

/** One ping runs from before the correction to the end. */
async function correctRouteLate(network: Network): Promise<void> {
  const { number } = network.server
  const pings = DatagramFlow.pings(network)
  network.repeat(200, () => pings.send())
  await pause(LATE_ROUTE_MS)
  ipBatch(network.router.namespace, [`route delete ${network.family.underlay(number, number)} dev uplink`])
}

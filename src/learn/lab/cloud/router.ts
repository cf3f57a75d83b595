// Makes the lab's switch forward as the cloud's network does. Each link has a routing table in the kernel, chosen by the
// interface on which a packet arrives. An instance that may not forward gets no routed packets, and its port drops
// other source addresses.
import { loadRuleset, replaceTable } from '../../../host/firewall/nftables.ts'
import { batch } from '../../../host/ip.ts'
import { writeSetting } from '../../../host/sysctl.ts'
import { SWITCHES } from '../plan.ts'
import { GATEWAY_TARGET, rankedRoutes, VPC_RANGE, type Vpc, type VpcRoute, vpcInstanceOf } from './vpc.ts'

/** Routing table and rule priority of the first link. */
const FIRST_TABLE = 100

/** Beginning of the names of the nftables tables, in the family `netdev`, that check source addresses. */
export const SOURCE_CHECK_TABLE = 'cloud-'

/** Sets up a router that has no routes yet. @throws FlanneletteError `host-command` */
export async function buildRouter(namespace: string, vpc: Vpc): Promise<void> {
  const where = { namespace }
  // A cloud forwards a packet also when the reply has no route.
  for (const name of ['all', ...SWITCHES]) await writeSetting(`net/ipv4/conf/${name}/rp_filter`, 0, where)
  // Programs that look for the internet then fail at once.
  await writeSetting('net/ipv4/icmp_ratelimit', 0, where)
  const commands = SWITCHES.flatMap((device, link) => [
    `rule add priority ${FIRST_TABLE + link} iif ${device} table ${FIRST_TABLE + link}`,
    `route add throw ${VPC_RANGE} table ${FIRST_TABLE + link}`,
  ])
  await batch('ip', ['link set dev lo up', ...commands], where)
  await updateRouter(namespace, { ...vpc, instances: [], routes: [] }, vpc)
}

/** Changes only what differs, so that other packets keep their paths. @throws FlanneletteError `host-command` */
export async function updateRouter(namespace: string, before: Vpc, after: Vpc): Promise<void> {
  const checks = after.instances
    .filter(({ host, mayForward }) => mayForward !== (vpcInstanceOf(before, host)?.mayForward ?? true))
    .map(({ host, address, mayForward }) => {
      const chain = `chain source { type filter hook ingress device "${host}" priority -1; ip saddr != ${address} drop; }`
      return replaceTable('netdev', `${SOURCE_CHECK_TABLE}${host}`, mayForward ? '' : chain)
    })
  if (checks.length > 0) await loadRuleset(checks.join(''), { namespace })
  await batch('ip', routerCommands(before, after), { namespace })
}

/** Returns the `ip` commands that turn the routes of one network into those of another. */
export function routerCommands(before: Vpc, after: Vpc): string[] {
  const present = kernelRoutes(before)
  const wanted = kernelRoutes(after)
  return [
    ...[...wanted].filter(([key, route]) => present.get(key) !== route).map(([, route]) => `route replace ${route}`),
    ...[...present].filter(([key]) => !wanted.has(key)).map(([, route]) => `route delete ${route}`),
  ]
}

/** The words of each route, by destination and table. */
function kernelRoutes(vpc: Vpc): Map<string, string> {
  const routes = new Map<string, string>()
  for (const [link, table] of vpc.linkTables.entries()) {
    for (const route of rankedRoutes(vpc, table)) {
      const key = `${route.destination} table ${FIRST_TABLE + link}`
      if (!routes.has(key)) routes.set(key, routeWords(vpc, route, key))
    }
  }
  return routes
}

function routeWords(vpc: Vpc, { target }: VpcRoute, key: string): string {
  if (target === GATEWAY_TARGET) return `unreachable ${key}`
  const instance = vpcInstanceOf(vpc, target)
  return instance?.mayForward ? `${key} via ${instance.address}` : `blackhole ${key}`
}

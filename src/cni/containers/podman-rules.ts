// Keeps Podman from masquerading packets to the pods of other nodes. Before Podman 5.4 no option turns its masquerading off,
// and `mode=unmanaged` of later versions also turns off published ports. The kernel translates the source of a connection
// once, so a chain in front of Podman's translates it to itself. This works with netavark and CNI, iptables and nftables.
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES } from '../../base/ip-family.ts'
import { NETFILTER_NAMES } from '../../host/firewall/rules.ts'
import type { SubnetEnv } from '../delegate-config.ts'

const TABLE = 'podman-flannelette'
/** Podman's chains have `srcnat`, which is 100. */
const PRIORITY = 99

/** A script of nft that removes the tables, also where they do not exist. */
export const NO_PODMAN_RULES = IP_FAMILIES.map((family) => `table ${NETFILTER_NAMES[family]} ${TABLE}`)
  .map((table) => `add ${table}\ndelete ${table}\n`)
  .join('')

/** Returns a script of nft that replaces the tables in one transaction. */
export function podmanRules({ subnets, networks }: SubnetEnv): string {
  const nameOf = (prefix: string) => NETFILTER_NAMES[familyOf(parseIpPrefix(prefix)!.address)]
  const tables = subnets.map((subnet) => {
    const ip = nameOf(subnet)
    const rules = [
      // A container that connects to a published port of its own host needs Podman's masquerading.
      `${ip} daddr ${subnet} return`,
      ...networks
        .filter((network) => nameOf(network) === ip)
        .map((network) => `${ip} saddr ${subnet} ${ip} daddr ${network} snat to ${ip} saddr`),
    ]
    const lines = [`type nat hook postrouting priority ${PRIORITY}; policy accept;`, ...rules]
    return `table ${ip} ${TABLE} {\n  chain keep-source {\n${lines.map((line) => `    ${line}\n`).join('')}  }\n}\n`
  })
  return NO_PODMAN_RULES + tables.join('')
}

// The chains that choose the source address of a connection to a stable address.
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import type { NameServerPlace } from '../name-plan.ts'
import type { HostFacts } from './host-settings.ts'
import { type Chains, hook, ipOf } from './table-parts.ts'

/** Returns the declaration of the set that the chains need. */
export function sourceSet({ address }: NameServerPlace): string {
  const type = `${familyOf(address)}_addr`
  return `set selves { type ${type} . ${type}; flags dynamic, timeout; timeout 1m; }`
}

/** A reply must pass this host's netfilter again, and a peer admits only addresses of the pod network. */
export function sourceChains({ address: server, subnets: [subnet] }: NameServerPlace, host: HostFacts): Chains {
  const ip = ipOf(server)
  // nft cannot compare two fields, so a set tells whether a container has reached itself.
  const ofNeighbours = `${ip} saddr ${subnet} update @selves { ${ip} saddr . ${ip} saddr } ${ip} saddr . ${ip} daddr != @selves return`
  return {
    'to-stable-source': [
      `${ip} saddr ${subnet} ${ip} daddr != ${subnet} return`,
      ...(host.bridgedFamilies.includes(familyOf(server)) ? [ofNeighbours] : []),
      `snat ${ip} to ${server}`,
    ],
    'nat-source': [
      hook('nat', 'postrouting', 90),
      `ct original ${ip} daddr ${formatPrefix(STABLE_RANGES[familyOf(server)])} goto to-stable-source`,
    ],
  }
}

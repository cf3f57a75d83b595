// The chains that choose the source address of a connection to a stable address.
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import type { NameServerPlace } from '../name-plan.ts'
import { type Chains, hook, ipOf } from './table-parts.ts'

export function sourceChains({ address: server, subnets: [subnet] }: NameServerPlace): Chains {
  const ip = ipOf(server)
  return {
    // A reply must return through this host, and a peer admits only addresses of the pod network.
    'nat-source': [
      hook('nat', 'postrouting', 90),
      `${ip} saddr ${subnet} ${ip} daddr != ${subnet} return`,
      `ct original ${ip} daddr ${formatPrefix(STABLE_RANGES[familyOf(server)])} snat ${ip} to ${server}`,
    ],
  }
}

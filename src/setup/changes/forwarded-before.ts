// Finds what the firewall of a host lets it forward, on a host whose forwarding another program has switched on.
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { isDockerBridge, isPodmanBridge } from '../../host/engine-bridges.ts'
import type { HostRuleset } from '../../host/firewall/verdict/ruleset.ts'
import { firewallVerdict } from '../../host/firewall/verdict/verdict.ts'
import { OUTSIDE_ADDRESSES } from '../../host/flows.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { ForwardedBefore } from '../../host/own-forwarding.ts'

/** An interface, and an address that stands for the hosts behind it. */
interface Side {
  readonly device: string
  readonly address: string
}

/** A pair counts as forwarded unless the rules are certain to drop its connections, whatever their ports. A pure function. */
export function forwardedByFirewall(
  family: IpFamily,
  links: readonly LinkInfo[],
  ruleset: HostRuleset,
): ForwardedBefore {
  const mayPass = (from: Side, to: Side) =>
    (['tcp', 'udp'] as const).some((protocol) => {
      const ends = { source: from.address, destination: to.address, inputDevice: from.device, outputDevice: to.device }
      const packet = { family, direction: 'forward', protocol, state: 'new', hasReversePath: true, ...ends } as const
      return firewallVerdict(ruleset, packet).kind !== 'dropped'
    })
  const address = OUTSIDE_ADDRESSES[family]
  if (mayPass({ device: 'unnamed0', address }, { device: 'unnamed1', address })) return 'everything'
  const sides = links
    .filter(({ ifname }) => !isDockerBridge(ifname) && !isPodmanBridge(ifname))
    .flatMap(({ ifname: device, addr_info = [] }): Side[] => {
      const own = addr_info.find(({ local, scope }) => scope === 'global' && familyOf(local) === family)
      return own === undefined ? [] : [{ device, address: own.local }]
    })
  return sides.flatMap((from) =>
    sides.filter((to) => mayPass(from, to)).map((to) => ({ inputDevice: from.device, outputDevice: to.device })),
  )
}

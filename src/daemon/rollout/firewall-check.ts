// Refuses a change to `EnableNFTables` that would cut pods off. With iptables the node's forward rules stand in the chain
// FORWARD, before its policy. With nftables they have their own table, and a packet that they accept still meets that policy.
import { formatPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { orNull } from '../../base/or-null.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { type NetworkConfig, parseNetworkConfig } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { readConfiguredBridges } from '../../host/configured-bridges.ts'
import { readBoundedRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import { describeRule, type HostRuleset, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { firewallVerdict } from '../../host/firewall/verdict/verdict.ts'
import { type Flow, outsideFlow, podFlows, podsOfBridges } from '../../host/flows.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { tunnelFor } from '../../model/lease/lease.ts'
import type { PersistedLease } from '../../model/state/state-directory.ts'
import type { NodePlan } from '../backend/node.ts'

/** The new config with its plan, and the lease under the config that has worked. */
export interface ChangedNetwork {
  readonly config: NetworkConfig
  readonly node: NodePlan
  readonly persisted: PersistedLease | null
}

/** @throws FlanneletteError `host-command` */
export async function checkFirewallChange(
  { config, node, persisted }: ChangedNetwork,
  { iptablesForwardRules, ipMasq }: RunOptions,
): Promise<void> {
  if (persisted === null || !config.enableNftables) return
  const hasUsedIptables =
    orNull(() => parseNetworkConfig(persisted.config))?.enableNftables === false && isInstalled('iptables')
  if (!hasUsedIptables || !(iptablesForwardRules || ipMasq)) return
  if (!isInstalled('nft')) throw new MissingProgramError('nft')
  if (!iptablesForwardRules) return
  const ruleset = withoutForwardRules(await readBoundedRuleset())
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  const configured = readConfiguredBridges()
  const { tunnels, underlayInterface } = node
  const blocked = tunnels.flatMap(({ deviceName, networks }) =>
    networks.flatMap(({ family, network }) => {
      const subnet = tunnelFor(persisted.lease, family)?.subnet
      const flows = podsOfBridges({ family, network, subnet }, links, configured).flatMap((pods) => [
        ...podFlows(pods, { device: deviceName || underlayInterface, gateway: null }),
        outsideFlow(pods, underlayInterface),
      ])
      const policy = findDroppingPolicy(flows, ruleset)
      return policy === undefined ? [] : [{ policy, network: formatPrefix(network) }]
    }),
  )
  if (blocked[0] === undefined) return
  const commands = blocked.flatMap(({ policy, network }) =>
    ['-s', '-d'].map((end) =>
      step(
        `Accept traffic ${end === '-s' ? 'from' : 'to'} ${network}.`,
        sh`${policy.program} -A FORWARD ${end} ${network} -j ACCEPT`,
      ),
    ),
  )
  throw new FlanneletteError(
    'host-command',
    `with EnableNFTables the packets of pods would be dropped by ${describeRule(blocked[0].policy)}`,
    {
      remedy: steps('Leave EnableNFTables off, or add these rules.', ...commands),
    },
  )
}

function withoutForwardRules(ruleset: HostRuleset): HostRuleset {
  const chains = ruleset.chains.map((chain) => {
    return { ...chain, rules: chain.rules.filter(({ name }) => !name.jumpTarget?.startsWith('FLANNEL-FWD')) }
  })
  return { ...ruleset, chains }
}

/** Returns the FORWARD policy of iptables if it drops a flow. Any other rule drops it without `EnableNFTables` too. */
export function findDroppingPolicy(flows: readonly Flow[], ruleset: HostRuleset): RuleName | undefined {
  return flows
    .map(({ packet }) => firewallVerdict(ruleset, packet))
    .flatMap((verdict) => (verdict.kind === 'dropped' ? [verdict.rule] : []))
    .find(
      ({ program, table, chain, position }) =>
        program !== 'nft' && table === 'filter' && chain === 'FORWARD' && position === null,
    )
}

// Finishes what Podman leaves undone beside the multicast relay. Netavark removes a bridge and its firewall rules with the last
// container, but only if the bridge has no other port. The bridge would keep its subnet from a new network, and the rules would
// masquerade the next containers in that subnet.
import { formatAddress, formatPrefix, type Prefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { bridgesIn, podPortsOf } from '../../host/pod-bridge.ts'

const NETAVARK_BRIDGE = /^podman\d+$/
/** The chain that masquerades one network, with iptables and with nftables. */
const NETWORK_CHAIN = /^(NETAVARK-[0-9A-F]+|nv_\w+)$/
const NFT_TABLE = 'inet netavark'

interface NftRule {
  readonly chain: string
  readonly handle: number
  readonly expr: readonly { readonly jump?: { readonly target: string } }[]
}

/** Takes the subnets of a network that Podman has removed. @throws FlanneletteError `host-command` */
export async function removePodmanLeftovers(subnets: readonly string[]): Promise<void> {
  const prefixes = subnets.flatMap((subnet) => parseIpPrefix(subnet) ?? [])
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  for (const bridge of bridgesIn(prefixes, links)) {
    if (!NETAVARK_BRIDGE.test(bridge.ifname) || podPortsOf(bridge, links).length > 0) continue
    for (const prefix of prefixes) {
      await removeIptablesRules(prefix)
      await removeNftRules(prefix)
    }
    await run(['ip', 'link', 'delete', 'dev', bridge.ifname])
  }
}

async function removeIptablesRules(subnet: Prefix): Promise<void> {
  const program = familyOf(subnet.address) === 'ipv4' ? 'iptables' : 'ip6tables'
  if (!isInstalled(program)) return
  for (const table of ['filter', 'nat']) {
    const iptables = [program, '-w', '-t', table]
    const lines = (await attempt([...iptables, '-S'])).stdout.split('\n')
    const rules = lines.filter((line) => line.includes(' NETAVARK') && line.includes(` ${formatPrefix(subnet)} `))
    for (const rule of rules) await run([...iptables, '-D', ...rule.split(' ').slice(1)])
    const targets = rules.map((rule) => rule.split(' ').at(-1)!)
    for (const chain of targets.filter((target) => NETWORK_CHAIN.test(target))) {
      await run([...iptables, '-F', chain])
      await run([...iptables, '-X', chain])
    }
  }
}

async function removeNftRules({ address, length }: Prefix): Promise<void> {
  if (!isInstalled('nft')) return
  const { exitCode, stdout } = await attempt(['nft', '--json', `list table ${NFT_TABLE}`])
  if (exitCode !== 0) return // this netavark uses iptables
  const operand = JSON.stringify({ addr: formatAddress(address), len: length })
  const entries: readonly { readonly rule?: NftRule }[] = JSON.parse(stdout).nftables
  const rules = entries.flatMap(({ rule }) => rule ?? []).filter(({ expr }) => JSON.stringify(expr).includes(operand))
  const targets = rules.flatMap(({ expr }) => expr.at(-1)?.jump?.target ?? [])
  const chains = new Set(targets.filter((target) => NETWORK_CHAIN.test(target)))
  const commands = [
    ...rules.map(({ chain, handle }) => `delete rule ${NFT_TABLE} ${chain} handle ${handle}`),
    ...[...chains].map((chain) => `delete chain ${NFT_TABLE} ${chain}`),
  ]
  await run(['nft', '-f', '-'], { input: commands.join('\n') })
}

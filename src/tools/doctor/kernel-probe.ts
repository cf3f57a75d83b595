// Tries what the daemon and the programs around it need of the kernel. Each attempt runs in a network namespace of its own,
// which ends with the program: the host keeps nothing but the modules that the kernel has loaded.
import { parseIpPrefix } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { attempt, type CommandResult, firstLine, isInstalled } from '../../host/command.ts'
import { arrangeRules, type Placement } from '../../host/firewall/arrangement.ts'
import { usableMode } from '../../host/firewall/firewall-rules.ts'
import { Iptables } from '../../host/firewall/iptables.ts'
import { KernelRefusal, programFailure } from '../../host/firewall/program-failure.ts'
import {
  type FirewallCommand,
  type FirewallMode,
  forwardRules,
  kernelFamilies,
  masqueradeRules,
  type RuleSetName,
} from '../../host/firewall/rules.ts'
import type { KernelFeatureName } from '../../host/kernel-features.ts'
import { kernelHasIpv6 } from '../../host/sysctl.ts'

export interface KernelProbe {
  /** Why rules and devices could not be tried; `null` if they were. */
  readonly whyUntried: string | null
  readonly lacking: readonly KernelFeatureName[]
  /** The programs that the daemon would use. */
  readonly writers: readonly { readonly program: string; readonly sets: readonly RuleSetName[] }[]
}

/** The kernel's response does not depend on the addresses. */
const EXAMPLE_NETWORKS = { ipv4: '10.244.0.0/16', ipv6: 'fd00:10:244::/48' } as const

/** Matches that container engines, CNI plugins and kube-proxy use, and the daemon does not. */
const MATCHES_OF_OTHERS = {
  conntrack: '-m conntrack --ctstate ESTABLISHED',
  addrtype: '-m addrtype --dst-type LOCAL',
  multiport: '-p tcp -m multiport --dports 80,443',
} as const

type Match = keyof typeof MATCHES_OF_OTHERS

/** @throws FlanneletteError if a firewall program fails for another reason than the kernel */
export async function tryKernel(mode: FirewallMode, families: readonly IpFamily[]): Promise<KernelProbe> {
  const lacking = new Set<KernelFeatureName>()
  if (!kernelHasIpv6()) lacking.add('ipv6')
  const whyUntried = await namespaceBlocker()
  if (whyUntried !== null) return { whyUntried, lacking: [...lacking], writers: [] }
  for (const name of await lackingForIp()) lacking.add(name)

  const placements: Placement[] = []
  const usable = usableMode(mode)
  const hasProgram = isInstalled(usable === 'nftables' ? 'nft' : 'iptables')
  for (const family of kernelFamilies().filter((known) => hasProgram && families.includes(known))) {
    const arrangement = await tryRules(usable, family)
    placements.push(...arrangement.placements)
    for (const name of [...arrangement.refused.map(({ feature }) => feature), ...arrangement.avoided]) lacking.add(name)
  }
  const filter = placements.find(({ wanted }) => wanted.some(({ name }) => name === 'forward'))?.firewall
  if (filter instanceof Iptables) for (const name of await lackingMatches(filter)) lacking.add(name)
  const writers = placements.map(({ firewall, wanted }) => ({
    program: firewall.program,
    sets: wanted.map(({ name }) => name),
  }))
  return { whyUntried, lacking: [...lacking], writers }
}

function inEmptyNamespace({ argv, input }: FirewallCommand): Promise<CommandResult> {
  return attempt(['unshare', '-n', ...argv], { input })
}

/** A container with CAP_NET_ADMIN alone cannot create a namespace. */
async function namespaceBlocker(): Promise<string | null> {
  const missing = ['unshare', 'ip'].find((program) => !isInstalled(program))
  if (missing !== undefined) return `the program \`${missing}\` is missing`
  const { exitCode, stderr } = await inEmptyNamespace({ argv: ['ip', 'link', 'show'] })
  return exitCode === 0 ? null : firstLine(stderr)
}

async function lackingForIp(): Promise<KernelFeatureName[]> {
  const requests = [
    ['bridge', ['link', 'add', 'trial0', 'type', 'bridge']],
    ['veth', ['link', 'add', 'trial0', 'type', 'veth', 'peer', 'name', 'trial1']],
    ['policy-routing', ['-4', 'rule', 'show']],
  ] as const
  const lacking: KernelFeatureName[] = []
  for (const [name, words] of requests) {
    const { stderr } = await inEmptyNamespace({ argv: ['ip', ...words] })
    if (/Unknown device type|not supported/i.test(stderr)) lacking.push(name)
  }
  return lacking
}

function tryRules(mode: FirewallMode, family: IpFamily) {
  const network = parseIpPrefix(EXAMPLE_NETWORKS[family])!
  const networks = { family, network, subnet: network }
  const wanted = [masqueradeRules(networks), forwardRules(networks)]
  const write = async (placement: Placement) => load(await placement.firewall.creation(placement.wanted))
  return arrangeRules({ mode, family, wanted, where: {}, randomFully: true, write })
}

async function load(command: FirewallCommand): Promise<void> {
  const result = await inEmptyNamespace(command)
  if (result.exitCode !== 0) throw programFailure(command.argv, result)
}

/** Tries the matches together, and one by one only if that fails. */
async function lackingMatches(iptables: Iptables): Promise<Match[]> {
  const argv = await iptables.restoreCommand()
  const areLoaded = async (matches: readonly Match[]) => {
    const rules = matches.map((name) => `-A FORWARD ${MATCHES_OF_OTHERS[name]} -j ACCEPT\n`)
    try {
      await load({ argv, input: `*filter\n${rules.join('')}COMMIT\n` })
      return true
    } catch (error) {
      if (error instanceof KernelRefusal) return false
      throw error
    }
  }
  const all = Object.keys(MATCHES_OF_OTHERS) as Match[]
  if (await areLoaded(all)) return []
  const lacking: Match[] = []
  for (const name of all) if (!(await areLoaded([name]))) lacking.push(name)
  return lacking
}

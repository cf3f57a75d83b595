// Remedies in the commands of firewalld. Policies need its version 0.9.
import { ipv4 } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { isDockerBridge, isPodmanBridge } from '../../engine-bridges.ts'
import type { RuleName } from '../verdict/ruleset.ts'
import { type Passage, portRangeText } from './passage.ts'

/** Holds the overlay devices and the bridges of pods. The zone `trusted` would open all services of this host to pods. */
export const POD_ZONE = 'flannel'
/** The devices of all backends, so that the zone outlasts a change of the backend. */
const OVERLAY_DEVICES = 'flannel+'
/** Without this option, firewalld 1 may print a hint before a list. */
const DEFAULT_ZONE = '--zone="$(firewall-cmd --get-default-zone)"'

/** Returns `null` if firewalld cannot tell the passages from other packets. The commands can be repeated. */
export function firewalldCommands(
  passages: readonly Passage[],
  rule: RuleName,
  hasPodmanRules = false,
): string[] | null {
  if (passages.some(({ direction }) => direction === 'output')) return null
  if (passages.every(({ kind, direction }) => direction === 'input' && kind !== 'dns'))
    return portCommands(passages, rule)
  const requests = passages.filter(({ isReply }) => !isReply)
  if (requests.some(({ sources }) => sources.length === 0)) return null
  const bridges = [...new Set(requests.flatMap(bridgesOf))].sort()
  const [creation, ...settings] = podZoneCommands(bridges, sourcesOf(requests), sourcesOf(requests.filter(isRouted)))
  const commands = [creation!, ...copyDefaultZone(), ...settings]
  // The reload of firewalld 1 also removes the rules of published ports, and only Docker restores its own.
  if (hasPodmanRules || bridges.some(isPodmanBridge)) commands.push('podman network reload --all')
  return commands
}

/** The devices leave the default zone, whose open ports pods may use, such as those of the kubelet and the API server. */
function copyDefaultZone(): string[] {
  return ['service', 'port', 'source-port', 'protocol', 'rich-rule'].map((setting) => {
    // A rich rule takes a whole line. An empty list is an empty line.
    const split = setting === 'rich-rule' ? "grep . | xargs -rn1 -d '\\n'" : 'xargs -rn1'
    const list = ['firewall-cmd', DEFAULT_ZONE, shellCommand(`--list-${setting}s`)].join(' ')
    return [list, '|', split, permanent(`--zone=${POD_ZONE}`, `--add-${setting}`)].join(' ')
  })
}

function portCommands(passages: readonly Passage[], rule: RuleName): string[] {
  const rules = passages.flatMap(({ family, sources, protocol, ...ports }) => {
    const match =
      protocol === 'ipip'
        ? `protocol value=${ipv4.PROTOCOL_IPIP}`
        : `port port=${portRangeText(ports, '-')} protocol=${protocol}`
    const origins = sources.length === 0 ? [''] : sources.map((source) => ` source address=${source}`)
    return origins.map((origin) => `--add-rich-rule=rule priority=-1 family=${family}${origin} ${match} accept`)
  })
  const options = [...zoneOption(rule), shellCommand(...rules)]
  return ['firewall-cmd', permanent()].map((start) => [start, ...options].join(' '))
}

/**
 * Returns the option, as text for a shell, that selects the zone of the rule; none for the default zone. firewalld 1
 * rejects in a chain of the zone, and firewalld 2 with a rule that names only the interface or the source.
 */
function zoneOption({ program, chain, matches: [match] = [] }: RuleName): string[] {
  const zone = /^(?:filter_)?IN_(?!policy_)(.+?)(?:_(?:pre|deny|post))?$/.exec(chain)?.[1]
  if (zone !== undefined) return [shellCommand(`--zone=${zone}`)]
  const value = program === 'nft' && match?.op === '==' && match.values.length === 1 ? match.values[0] : undefined
  if (value === undefined || (match?.field !== 'inputDevice' && match?.field !== 'source')) return []
  const query =
    match.field === 'source' ? `--get-zone-of-source=${value}` : `--get-zone-of-interface=${value.replace('*', '+')}`
  return [`--zone="$(${shellCommand('firewall-cmd', query)})"`]
}

/**
 * Allows all that pods need, whichever passage is closed. The first command creates the zone. The reload ends the
 * exception that Podman has made for its running containers.
 * @param routedNetworks those of the pod networks that have direct routes
 */
export function podZoneCommands(
  bridges: readonly string[],
  networks: readonly string[],
  routedNetworks: readonly string[] = [],
): string[] {
  const hasPodman = bridges.some(isPodmanBridge)
  // Docker puts its bridges into its own zone, and does not start if another zone has one (ZONE_CONFLICT).
  const members = [OVERLAY_DEVICES, ...bridges.filter((bridge) => !isDockerBridge(bridge))]
  // That zone stops no packet, so a stopped bridge is in another one.
  const misplaced = bridges.filter(isDockerBridge)
  const fromPods = richRules(networks, (network) => `source address=${network}`)
  const toNameServer = richRules(networks, (network) => `destination address=${network} service name=dns`)
  // Direct routes arrive on the underlay interface, which must stay in its zone.
  const routed = richRules(routedNetworks, (network) => `source address=${network} destination address=${network}`)
  return [
    create(`--new-zone=${POD_ZONE}`),
    ...misplaced.map((bridge) => permanent(`--zone=${POD_ZONE}`, `--remove-interface=${bridge}`)),
    permanent(`--zone=${POD_ZONE}`, ...members.map((device) => `--add-interface=${device}`)),
    ...(hasPodman ? [permanent(`--zone=${POD_ZONE}`, ...toNameServer)] : []),
    ...policyCommands('flannel-pods', POD_ZONE, fromPods),
    ...policyCommands('flannel-routes', 'ANY', routed),
    'firewall-cmd --reload',
  ]
}

function policyCommands(name: string, ingressZone: string, rules: readonly string[]): string[] {
  if (rules.length === 0) return []
  const settings = [[`--add-ingress-zone=${ingressZone}`], ['--add-egress-zone=ANY'], rules]
  return [create(`--new-policy=${name}`), ...settings.map((words) => permanent(`--policy=${name}`, ...words))]
}

/** Returns the options that accept `match` for the pod network of each family. */
function richRules(networks: readonly string[], match: (network: string) => string): string[] {
  return networks.map((network) => `--add-rich-rule=rule family=${familyOf(network)} ${match(network)} accept`)
}

function sourcesOf(passages: readonly Passage[]): string[] {
  return [...new Set(passages.flatMap(({ sources }) => sources))]
}

/** Returns the bridge whose own packets are stopped, and that of Podman in any case. */
function bridgesOf(passage: Passage): string[] {
  const { inputDevice = '', outputDevice = '' } = passage
  const isFromBridge = !isOverlay(inputDevice) && !isRouted(passage)
  return isFromBridge ? [inputDevice] : [inputDevice, outputDevice].filter(isPodmanBridge)
}

function isRouted({ kind, inputDevice = '', outputDevice = '' }: Passage): boolean {
  return kind === 'pods' && !isOverlay(inputDevice) && !isOverlay(outputDevice)
}

function isOverlay(device: string): boolean {
  return device.startsWith('flannel')
}

/** The creation fails if the zone or policy exists. The next command reports any other cause. */
function create(option: string): string {
  return `${permanent('--quiet', option)} || true`
}

function permanent(...words: readonly string[]): string {
  return shellCommand('firewall-cmd', '--permanent', ...words)
}

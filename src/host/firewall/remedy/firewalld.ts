// Remedies in the commands of firewalld. Policies need its version 0.9.
import { ipv4 } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { Command, type Remedy, sh, step, steps, withLastingForm } from '../../../base/remedy.ts'
import { isDockerBridge, isPodmanBridge } from '../../engine-bridges.ts'
import { isFlannelDevice } from '../../links.ts'
import type { DescribedPacket } from '../../packet.ts'
import { reachableRules, ruleMatches } from '../verdict/reachable-rules.ts'
import type { HostRuleset } from '../verdict/ruleset.ts'
import { allowingText, type Passage, portRangeText } from './passage.ts'

/** Holds the overlay devices and the bridges of pods. The zone `trusted` would open all services of this host to pods. */
const POD_ZONE = 'flannel'
/** The devices of all backends, so that the zone outlasts a change of the backend. */
const OVERLAY_DEVICES = 'flannel+'
/** Without this option, firewalld 1 may print a hint before a list. */
const DEFAULT_ZONE = zoneFrom('--get-default-zone')

const CREATE_ZONE = step(`Create the zone ${POD_ZONE} in firewalld.`, create(`--new-zone=${POD_ZONE}`))
const RELOAD = step('Reload firewalld.', sh`firewall-cmd --reload`)

interface Stopped {
  readonly passages: readonly Passage[]
  readonly packet: DescribedPacket
  readonly ruleset: HostRuleset
}

/** Returns `null` if firewalld cannot tell the passages from other packets. The steps can be repeated, and run in any order with those of other passages. */
export function firewalldSteps(blockage: Stopped): Remedy | null {
  const { passages, ruleset } = blockage
  if (passages.some(({ direction }) => direction === 'output')) return null
  const requests = passages.filter(({ isReply }) => !isReply)
  const ofNames = requests.filter(({ kind }) => kind === 'names')
  const ofPods = requests.filter(({ kind, direction }) => kind === 'dns' || direction === 'forward')
  const ofPorts = requests.filter((passage) => !ofNames.includes(passage) && !ofPods.includes(passage))
  if (ofPods.some(({ sources }) => sources.length === 0)) return null
  const ports = steps(...ofPorts.map((passage) => portSteps(passage, blockage)))
  if (ofNames.length + ofPods.length === 0) return ports || null
  const bridges = [...new Set(ofPods.flatMap(bridgesOf))].sort()
  const isOnlyForHub = ofPods.every(
    ({ inputDevice = '', outputDevice = '' }) => isFlannelDevice(inputDevice) && isFlannelDevice(outputDevice),
  )
  const zone = isOnlyForHub
    ? hubSettings(sourcesOf(ofPods))
    : zoneSettings(bridges, sourcesOf(ofPods), sourcesOf(ofPods.filter(isRouted)))
  const hasPodmanRules =
    reachableRules(ruleset, ({ jumpTarget, table }) => /netavark/i.test(jumpTarget ?? table)).length > 0
  return steps(
    ports,
    ofPods.length > 0 && steps(CREATE_ZONE, copyDefaultZone(), zone),
    namesPolicy(ofNames),
    RELOAD,
    // The reload of firewalld 1 also removes the rules of published ports, and only Docker restores its own.
    (hasPodmanRules || bridges.some(isPodmanBridge)) &&
      step("Restore Podman's rules after the reload of firewalld.", sh`podman network reload --all`),
  )
}

/** A query arrives on the tunnel, a bridge or the underlay. A policy applies whichever zones these have, now or later. */
function namesPolicy(passages: readonly Passage[]): Remedy {
  const rules = passages.flatMap(({ sources, destinations: [server] }) =>
    richRules(sources, (network) => `source address=${network} destination address=${server} service name=dns`),
  )
  return policySteps(
    'flannel-names',
    ['ANY', 'HOST'],
    [...new Set(rules)],
    "DNS queries from the pod network to this node's name server",
  )
}

/** The devices leave the default zone, whose open ports pods may use, such as those of the kubelet and the API server. */
function copyDefaultZone(): Remedy {
  const copies = ['service', 'port', 'source-port', 'protocol', 'rich-rule'].map((setting) => {
    // A rich rule takes a whole line. An empty list is an empty line.
    const split = setting === 'rich-rule' ? sh`grep . | xargs -rn1 -d '\\n'` : sh`xargs -rn1`
    const list = sh`firewall-cmd ${DEFAULT_ZONE} ${`--list-${setting}s`}`
    return step(
      `Copy the ${setting.replace('-', ' ')}s of the default zone to the zone ${POD_ZONE}.`,
      sh`${list} | ${split} ${permanent(`--zone=${POD_ZONE}`, `--add-${setting}`)}`,
    )
  })
  return steps(...copies)
}

function portSteps(passage: Passage, { packet, ruleset }: Stopped): Remedy {
  const { family, sources, protocol, inputDevice } = passage
  const source = (packet.family === family ? packet.source : undefined) ?? sources[0]?.split('/')[0]
  const zone = zoneOption({ ...packet, family, source, inputDevice }, ruleset)
  const match =
    protocol === 'ipip'
      ? `protocol value=${ipv4.PROTOCOL_IPIP}`
      : `port port=${portRangeText(passage, '-')} protocol=${protocol}`
  const origins = sources.length === 0 ? [''] : sources.map((source) => ` source address=${source}`)
  const rules = origins.map((origin) => `--add-rich-rule=rule priority=-1 family=${family}${origin} ${match} accept`)
  return withLastingForm(
    step(allowingText(passage), sh`firewall-cmd ${zone} ${rules}`),
    step('Then make that rule permanent.', sh`firewall-cmd --permanent ${zone} ${rules}`),
  )
}

/** The chains in which firewalld selects the zone of a packet for this host, in its versions 1, 2.0 and 2.5. */
const DISPATCH_CHAIN = /INPUT_(ZONES(_SOURCE)?|POLICIES|dispatch)$/

/** Returns the option for the zone of the packet; none for the default zone. The rules show only what selects that zone. */
function zoneOption(packet: DescribedPacket, ruleset: HostRuleset): Command[] {
  const dispatch = reachableRules(ruleset, ({ chain }) => DISPATCH_CHAIN.test(chain)).find(
    (rule) => rule.name.matches?.length && ruleMatches(rule, packet),
  )
  const { field, values: [value = ''] = [] } = dispatch?.name.matches?.[0] ?? {}
  if (field === 'source') return [zoneFrom(`--get-zone-of-source=${value.replace('@', 'ipset:')}`)]
  return field === 'inputDevice' ? [zoneFrom(`--get-zone-of-interface=${value.replace('*', '+')}`)] : []
}

function zoneFrom(question: string): Command {
  return new Command(`--zone="$(${sh`firewall-cmd ${question}`.line})"`)
}

/**
 * Allows all that pods need, whichever passage is closed: the reload ends the exception that Podman has made for its running
 * containers.
 * @param routedNetworks those of the pod networks that have direct routes
 */
function zoneSettings(
  bridges: readonly string[],
  networks: readonly string[],
  routedNetworks: readonly string[],
): Remedy {
  const hasPodman = bridges.some(isPodmanBridge)
  // Docker puts its bridges into its own zone, and does not start if another zone has one (ZONE_CONFLICT).
  const members = [OVERLAY_DEVICES, ...bridges.filter((bridge) => !isDockerBridge(bridge))]
  // That zone stops no packet, so a stopped bridge is in another one.
  const misplaced = bridges.filter(isDockerBridge)
  const fromPods = richRules(networks, (network) => `source address=${network}`)
  const toNameServer = richRules(networks, (network) => `destination address=${network} service name=dns`)
  // Direct routes arrive on the underlay interface, which must stay in its zone.
  const routed = richRules(routedNetworks, within)
  return steps(
    ...misplaced.map((bridge) =>
      step(`Take ${bridge} out of the zone ${POD_ZONE}.`, inZone(`--remove-interface=${bridge}`)),
    ),
    addToZone(members),
    hasPodman && step("Allow the DNS queries of Podman's containers.", inZone(...toNameServer)),
    policySteps('flannel-pods', [POD_ZONE, 'ANY'], fromPods, 'forwarded packets of pods, on all ports'),
    policySteps('flannel-routes', ['ANY', 'ANY'], routed, 'all ports between pods on direct routes'),
  )
}

/** A hub forwards between its peers, which must not reach other networks through it. */
function hubSettings(networks: readonly string[]): Remedy {
  const rules = richRules(networks, within)
  return steps(
    addToZone([OVERLAY_DEVICES]),
    policySteps('flannel-pods', [POD_ZONE, 'ANY'], rules, 'all ports between pods'),
  )
}

function addToZone(devices: readonly string[]): Remedy {
  const options = devices.map((device) => `--add-interface=${device}`)
  return step(`Put ${devices.join(' and ')} into the zone ${POD_ZONE}.`, inZone(...options))
}

function within(network: string): string {
  return `source address=${network} destination address=${network}`
}

/** @param packets what the rules accept, in words */
function policySteps(
  name: string,
  [from, to]: readonly [string, string],
  rules: readonly string[],
  packets: string,
): Remedy {
  if (rules.length === 0) return ''
  const inPolicy = (...words: readonly string[]) => permanent(`--policy=${name}`, ...words)
  const inWords = (zone: string) => ({ ANY: 'any zone', HOST: 'this host' })[zone] ?? `the zone ${zone}`
  return steps(
    step(`Create the policy ${name} in firewalld.`, create(`--new-policy=${name}`)),
    step(`Apply that policy to packets from ${inWords(from)}.`, inPolicy(`--add-ingress-zone=${from}`)),
    step(`Apply that policy to packets for ${inWords(to)}.`, inPolicy(`--add-egress-zone=${to}`)),
    step(`Allow ${packets}.`, inPolicy(...rules)),
  )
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
  const isFromBridge = !isFlannelDevice(inputDevice) && !isRouted(passage)
  return isFromBridge ? [inputDevice] : [inputDevice, outputDevice].filter(isPodmanBridge)
}

function isRouted({ kind, inputDevice = '', outputDevice = '' }: Passage): boolean {
  return kind === 'pods' && !isFlannelDevice(inputDevice) && !isFlannelDevice(outputDevice)
}

/** The creation fails if the zone or policy exists. The next command reports any other cause. */
function create(option: string): Command {
  return sh`${permanent('--quiet', option)} || true`
}

function inZone(...words: readonly string[]): Command {
  return permanent(`--zone=${POD_ZONE}`, ...words)
}

function permanent(...words: readonly string[]): Command {
  return sh`firewall-cmd --permanent ${words}`
}

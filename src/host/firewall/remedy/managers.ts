// Remedies for rules of programs that manage a firewall. These programs replace rules that they did not write, or have a
// place for the rules of the operator.

import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { DOCKER_BRIDGE, engineNetworkRemedy } from '../../engine-bridges.ts'
import type { DescribedPacket } from '../../packet.ts'
import { fieldsOf } from '../verdict/fields.ts'
import type { HostRuleset, RuleName } from '../verdict/ruleset.ts'
import { acceptSteps, hasLiteralDevices } from './accept-rules.ts'
import { firewalldSteps } from './firewalld.ts'
import { guardedContainer, type Owner } from './owners.ts'
import { allowingText, type Passage, portRangeText } from './passage.ts'
import type { RulePosition } from './saved-rules.ts'

/** A rule that stops passages. */
export interface Blockage {
  readonly passages: readonly Passage[]
  readonly rule: RuleName
  /** The rule of the base chain that leads to it. */
  readonly position: RulePosition
  /** The rules that stop any of the packets. */
  readonly rules: ReadonlySet<RuleName>
  /** One of the stopped packets. */
  readonly packet: DescribedPacket
  readonly ruleset: HostRuleset
}

/** Returns the steps that open the passages in the manner of the rule's owner; `null` if there are none. */
export function openingFor(owner: Owner | undefined, blockage: Blockage): Remedy | null {
  const { passages, position } = blockage
  if (owner?.name === 'Docker') return dockerSteps(blockage)
  const stepsOf = MANAGERS[owner?.name ?? '']
  if (stepsOf === undefined) return acceptSteps(passages, inDockerUser(blockage, position.index) ?? position)
  // The settings of a manager would open more than these packets, or differ between its versions.
  if (passages.some(({ kind }) => kind === 'neighbours' || kind === 'published')) return null
  const isFilter = position.type === 'filter' && passages.every(({ direction }) => direction === position.hook)
  return isFilter && passages.every(hasLiteralDevices) ? stepsOf(blockage) : null
}

/** Returns whether the program replaces rules that another program adds to its chains. */
export function isManager(owner: Owner | undefined): boolean {
  return owner !== undefined && owner.name in MANAGERS
}

const MANAGERS: Readonly<Record<string, (blockage: Blockage) => Remedy | null>> = {
  fw4: () => null,
  firewalld: firewalldSteps,
  ufw: ufwSteps,
}

/** The rules of the command `ufw` follow those of before.rules, which also accept replies. */
function ufwSteps({ passages, rule }: Blockage): Remedy | null {
  // The command has no name for IP in IP.
  if (/-(before|not-local)/.test(rule.chain) || passages.some(({ protocol }) => protocol === 'ipip')) return null
  const orAny = (addresses: readonly string[]) => (addresses.length === 0 ? ['any'] : addresses)
  const all = passages
    .filter(({ isReply }) => !isReply)
    .flatMap((passage) => {
      const { direction, inputDevice, outputDevice, sources, destinations, protocol } = passage
      const start = [
        ...(direction === 'forward' ? ['ufw', 'route'] : ['ufw']),
        ...(rule.chain.includes('-user-') ? ['prepend', 'allow'] : ['allow']),
        ...(inputDevice === undefined ? [] : ['in', 'on', inputDevice]),
        ...(outputDevice === undefined ? (direction === 'output' ? ['out'] : []) : ['out', 'on', outputDevice]),
      ]
      const toPort = protocol === undefined ? [] : ['port', portRangeText(passage, ':'), 'proto', protocol]
      return orAny(sources).flatMap((from) =>
        orAny(destinations).map((to) => {
          const text = allowingText({
            ...passage,
            sources: sources.filter((source) => source === from),
            destinations: destinations.filter((destination) => destination === to),
          })
          return step(text, sh`${start} from ${from} to ${to} ${toPort}`)
        }),
      )
    })
  return steps(...all)
}

/** Docker keeps DOCKER-USER for the operator, and calls it before its other chains. */
function dockerSteps(blockage: Blockage): Remedy | null {
  const { passages, rule, position } = blockage
  if (isOfOutdatedNetwork(blockage)) return engineNetworkRemedy(DOCKER_BRIDGE)
  // Docker adds a rule for each container, in any order.
  if (guardedContainer(rule) !== null) {
    const index = position.rules.findIndex(({ name }) => guardedContainer(name) !== null)
    return acceptSteps(passages, {
      ...position,
      index: index < 0 ? position.index : Math.min(index, position.index),
    })
  }
  const earlier = position.rules.slice(0, position.index)
  const jump = earlier.findLastIndex(({ name }) => !/^DOCKER-(?!USER)/.test(name.jumpTarget ?? ''))
  return acceptSteps(passages, inDockerUser(blockage, jump) ?? position)
}

/** Docker writes these rules for our network only if that lacks the gateway mode that `docker-network` now sets. */
function isOfOutdatedNetwork({ passages, rule, packet }: Blockage): boolean {
  const isGuard = guardedContainer(rule) !== null || rule.chain === 'DOCKER' || rule.comment === 'UNPUBLISHED PORT DROP'
  return isGuard && packet.outputDevice === DOCKER_BRIDGE && passages.every(({ direction }) => direction === 'forward')
}

/**
 * Returns the place in DOCKER-USER, if the rule of the base chain with this index jumps there. At each start Docker moves
 * that jump to the top, so a rule in front of it would not last.
 */
function inDockerUser({ position, packet, rules: stopping }: Blockage, index: number): RulePosition | null {
  const jump = position.rules[index]
  const takesAll = jump?.name.jumpTarget === 'DOCKER-USER' && jump.name.matches?.length === 0
  const [effect] = takesAll ? jump.statements.at(-1)!(fieldsOf(packet)) : []
  if (effect?.kind !== 'jump') return null
  const { rules } = effect
  const stopsHere = index === position.index
  const stopsBelow = stopsHere && [...stopping].some(({ chain }) => chain !== 'DOCKER-USER')
  const found = rules.findIndex(({ name }) =>
    stopsHere ? stopping.has(name) || (stopsBelow && name.jumpTarget !== undefined) : name.actions?.includes('return'),
  )
  const name = { ...position.name, chain: 'DOCKER-USER' }
  return { ...position, name, rules, index: found < 0 ? rules.length : found }
}

/** Returns what the operator should know about the owner's settings, as a clause; `null` if the commands say it all. */
export function settingOf(owner: Owner | undefined, blockage: Blockage): string | null {
  const { rule, packet } = blockage
  if (owner?.name === 'firewalld' && packet.direction === 'forward' && firewalldSteps(blockage) !== null) {
    return 'the remedy gives pods a separate zone with the open ports of the default zone, and reloads firewalld'
  }
  if (owner?.name !== 'Docker') return null
  if (isOfOutdatedNetwork(blockage)) return 'Docker 28 and later close a network that an older version has created'
  if (guardedContainer(rule) !== null) {
    return `Docker 28 drops routed packets to containers, unless their network has the option com.docker.network.bridge.trusted_host_interfaces=${packet.inputDevice}`
  }
  return `Docker allows only published ports, and leaves exceptions to ${rule.program === 'nft' ? 'its option --bridge-accept-fwmark' : 'the chain DOCKER-USER'}`
}

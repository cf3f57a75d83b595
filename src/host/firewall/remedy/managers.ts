// Remedies for rules of programs that manage a firewall. These programs replace rules that they did not write, or have a
// place for the rules of the operator.

import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import type { DescribedPacket } from '../../packet.ts'
import { fieldsOf } from '../verdict/fields.ts'
import type { RuleName } from '../verdict/ruleset.ts'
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
  /** One of the stopped packets. */
  readonly packet: DescribedPacket
  /** True if Podman has rules in iptables, for any of its networks. */
  readonly hasPodmanRules: boolean
}

/** Returns the steps that open the passages in the manner of the rule's owner; `null` if there are none. */
export function openingFor(owner: Owner | undefined, blockage: Blockage): Remedy | null {
  const { passages, position } = blockage
  if (owner?.name === 'Docker') return dockerSteps(blockage)
  const stepsOf = MANAGERS[owner?.name ?? '']
  if (stepsOf === undefined) return acceptSteps(passages, position)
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
  firewalld: ({ passages, rule, hasPodmanRules }) => firewalldSteps(passages, rule, hasPodmanRules),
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
function dockerSteps({ passages, rule, position, packet }: Blockage): Remedy | null {
  // Docker adds a rule for each container, in any order.
  if (guardedContainer(rule) !== null) {
    const index = position.rules.findIndex(({ name }) => guardedContainer(name) !== null)
    return acceptSteps(passages, {
      ...position,
      index: index < 0 ? position.index : Math.min(index, position.index),
    })
  }
  const earlier = position.rules.slice(0, position.index)
  const jump = earlier.findLast(({ name }) => !/^DOCKER-(?!USER)/.test(name.jumpTarget ?? ''))
  const takesAll = jump?.name.jumpTarget === 'DOCKER-USER' && jump.name.matches?.length === 0
  const [effect] = takesAll ? jump.statements.at(-1)!(fieldsOf(packet)) : []
  if (effect?.kind !== 'jump') return acceptSteps(passages, position)
  const { rules } = effect
  const end = rules.findIndex(({ name }) => name.actions?.includes('return'))
  const name = { ...position.name, chain: 'DOCKER-USER' }
  return acceptSteps(passages, { ...position, name, rules, savedIn: undefined, index: end < 0 ? rules.length : end })
}

/** Returns what the operator should know about the owner's settings, as a clause; `null` if the commands say it all. */
export function settingOf(owner: Owner | undefined, blockage: Blockage): string | null {
  const { passages, rule, packet } = blockage
  if (owner?.name === 'firewalld' && packet.direction === 'forward' && firewalldSteps(passages, rule) !== null) {
    return 'the remedy gives pods a separate zone with the open ports of the default zone, and reloads firewalld'
  }
  if (owner?.name !== 'Docker') return null
  if (guardedContainer(rule) !== null) {
    return `Docker 28 drops routed packets to containers, unless their network has the option com.docker.network.bridge.trusted_host_interfaces=${packet.inputDevice}`
  }
  return `Docker allows only published ports, and leaves exceptions to ${rule.program === 'nft' ? 'its option --bridge-accept-fwmark' : 'the chain DOCKER-USER'}`
}

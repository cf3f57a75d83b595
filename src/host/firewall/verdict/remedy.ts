// Commands for an operator whose firewall has a rule that stops or translates the wrong packets.
import type { DescribedPacket } from '../../packet.ts'
import type { HostRuleset, RuleName } from './ruleset.ts'

/** Datagrams to the packet's port, or, with `network` in text form, all packets from and to that network. */
export interface WantedPackets {
  readonly packet: DescribedPacket
  readonly network?: string | undefined
}

/** firewalld and ufw replace rules that they did not write, so their own commands are given. */
export function acceptCommand({ packet, network }: WantedPackets, rule: RuleName, { chains }: HostRuleset): string {
  const { program, table, chain } = rule
  const { family, direction, destinationPort: port } = packet
  const ofNetwork = (from: string, to: string) => [from, to].map((words) => `${words} ${network ?? 'NETWORK'}`)
  const isForwarded = direction === 'forward'
  if (table === 'inet firewalld' && direction !== 'output') {
    const option = isForwarded ? `--zone=trusted --add-source=${network ?? 'NETWORK'}` : `--add-port=${port}/udp`
    return `firewall-cmd --permanent ${option}; firewall-cmd --reload`
  }
  const hasUfw = chains.some(
    ({ name, rules }) => name.program === program && rules.some((one) => /^-j ufw6?-/.test(one.name.text)),
  )
  if (hasUfw && (rule.position === null || /^ufw6?-/.test(chain))) {
    if (isForwarded) return ofNetwork('ufw route prepend allow from', 'ufw route prepend allow to').join('; ')
    return `ufw prepend allow ${direction === 'input' ? 'in' : 'out'} ${port}/udp`
  }
  if (program === 'nft') {
    const header = family === 'IPv4' ? 'ip' : 'ip6'
    const matches = isForwarded ? ofNetwork(`${header} saddr`, `${header} daddr`) : [`udp dport ${port}`]
    return matches.map((match) => `nft insert rule ${table} ${chain} ${match} accept`).join('; ')
  }
  const matches = isForwarded ? ofNetwork('-s', '-d') : [`-p udp --dport ${port}`]
  return matches
    .map((match) => `${program}${table === 'filter' ? '' : ` -t ${table}`} -I ${chain} ${match} -j ACCEPT`)
    .join('; ')
}

/** Returns the command that deletes a rule. */
export function deleteCommand({ program, table, chain, position, text }: RuleName): string {
  return program === 'nft'
    ? `nft delete rule ${table} ${chain} handle ${position}`
    : `${program} -t ${table} -D ${chain} ${text}`
}

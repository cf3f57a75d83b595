// What `init --same-host` tells the nodes that have yet to join the new store.
import type { Terminal } from '../../base/terminal.ts'
import { namedFew } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { identityInWords, type Lease, subnetTexts } from '../../model/lease/lease.ts'
import { inviteAgain } from '../../model/status/setup-remedies.ts'

/** @param join the command with the shared token; `null` without one */
export function rejoinText(awaited: readonly Lease[], join: string | null, terminal: Terminal): string {
  if (awaited.length === 0) return ''
  const addressOf = ({ attributes }: Lease): string => identityInWords(attributes)
  const invited = awaited.filter(({ expiresAtMs }) => expiresAtMs === null || join === null)
  const others = awaited.filter((lease) => !invited.includes(lease)).map(addressOf)
  let text = ''
  if (others.length > 0) {
    text += paragraph(`Within 24 hours, run this on each node of the old store (${namedFew(others)}):`, terminal)
    text += `\n  ${join} --same-host\n\n`
  }
  if (invited.length > 0) {
    const lines = invited.map((lease) => `  ${inviteAgain('NAME', subnetTexts(lease))}  # ${addressOf(lease)}\n`)
    text += paragraph('Invite the nodes of the old store, and add --same-host to each join:', terminal)
    text += `\n${lines.join('')}\n`
  }
  text += paragraph('In flannelette nodes, those that have yet to join have no name.', terminal)
  return `${text}Remove a host that is lost for good:\n\n  flannelette remove-node ADDRESS\n\n`
}

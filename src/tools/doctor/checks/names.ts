// The checks of container names. Both find setups that may be intended, so neither gives a warning, which would fail `--strict`.
import { shellCommand } from '../../../base/shell-command.ts'
import { sanitize } from '../../../base/text.ts'
import { type Finding, note } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

const MAX_SHOWN_ALIASES = 5
const MAX_NAMES_CHARACTERS = 200

export function namesCopy({ names }: Pick<Facts, 'names'>): Finding[] {
  if (!names || names.copies.length === 0) return []
  const message = `a copy hides flannelette-names of the package, and gets none of its fixes: ${names.copies.join(', ')}`
  const restart = ['systemctl reenable flannelette-names', 'systemctl restart flannelette-names']
  const commands = [shellCommand('rm', ...names.copies), ...(names.isEnabled ? restart : ['systemctl daemon-reload'])]
  return [{ ...note(message, `unless you have edited it, run: ${commands.join(' && ')}`), isAlwaysShown: true }]
}

/** Compose makes the name of a service an alias on each of its networks, and the engine resolves it to all that have it. */
export function sharedAliases({ names }: Pick<Facts, 'names'>): Finding[] {
  const projectsByAlias = new Map<string, Set<string | null>>()
  for (const container of names?.containers ?? []) {
    for (const alias of container.names.map((name) => name.toLowerCase())) {
      projectsByAlias.set(alias, (projectsByAlias.get(alias) ?? new Set()).add(container.project))
    }
  }
  const shared = [...projectsByAlias].filter(([, projects]) => projects.size > 1)
  return shared.slice(0, MAX_SHOWN_ALIASES).map(([alias, projects]) => {
    const owners = [...projects].map((project) => (project === null ? 'a container without one' : project)).sort()
    const list = sanitize(owners.join(', '), MAX_NAMES_CHARACTERS)
    const message = `on the network flannelette, the name ${sanitize(alias)} leads to containers of several Compose projects: ${list}`
    const remedy =
      'let clients use SERVICE.PROJECT.HOST.internal (docs/containers.md#names-across-hosts), or give the services different names'
    return { ...note(message, remedy), isAlwaysShown: true }
  })
}

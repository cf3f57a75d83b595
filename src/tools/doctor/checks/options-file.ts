// The check of the unit's environment file: flags with which the daemon cannot start, and lines that systemd reads otherwise
// than their author expects.
import { withRemedy } from '../../../base/errors.ts'
import { error, type Finding, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

const MAX_SHOWN = 5

export function optionsFile({ optionsFile: file, view }: Facts): Finding[] {
  if (file == null) return []
  const { path, problems, obstacles = [] } = file
  // While the running daemon cannot use its store either, a failed start says nothing about the flags.
  const isStoreAway = view.alive && view.status?.store.reachable === false
  const failedStarts = (isStoreAway ? [] : obstacles).map(({ message, remedy }): Finding => {
    const failure = `a start with the flags of ${path} would not succeed: ${message}`
    if (!view.alive) return error(failure, remedy)
    const advice = withRemedy(
      remedy,
      'do not restart or reboot before that, and then run: systemctl reload flannelette',
    )
    return warning(`the daemon runs with earlier flags, and ${failure}`, advice)
  })
  const lines = problems
    .slice(0, MAX_SHOWN)
    .map(({ line, message, remedy }) => warning(`line ${line} of ${path} ${message}`, remedy))
  const found = [...failedStarts, ...lines]
  return found.length > 0 ? found : [ok(`systemd reads every line of ${path}`)]
}

// The checks of how the daemon starts: what the next start would meet, and the environment file and the sandbox of its unit.

import { existsSync } from 'node:fs'
import { orNull } from '../../../base/or-null.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import { placeholder, sh, step, steps } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'
import { outageInWords, responseInWords } from '../../../model/status/status-line.ts'
import { error, type Finding, note, ok, shownNote, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

const OTHER_FLAGS = steps(
  step(
    'To check other flags of the run command, pass them to doctor, as in this example.',
    sh`flannelette doctor --preflight --etcd-endpoints ${placeholder('URL')}`,
  ),
  'To skip the store, add --host-only.',
)

export function nextStart({ start, view }: Facts): Finding[] {
  if (start === undefined) {
    if (view.status === null || !view.alive) return []
    const { store, conditions = [] } = view.status
    if (store.reachable) return [ok(`the store ${responseInWords(store, 'answers the running daemon')}`)]
    const remedy = conditions.find(({ about }) => about === 'store')?.remedy
    return [
      error(
        `the store is ${outageInWords(view.status)}`,
        remedy ?? 'Start the store, or restore the connection to it.',
      ),
    ]
  }
  const { origin, obstacles, underlay } = start
  const found = obstacles.map(({ message, remedy }) =>
    error(`the daemon would fail to start with ${origin}: ${message}`, steps(remedy, OTHER_FLAGS)),
  )
  for (const doubt of underlay?.warnings ?? [])
    found.push(
      warning(
        doubt,
        step(
          'To see how the interface is chosen, check a file with your network config.',
          sh`flannelette config check --host ${placeholder('FILE')}`,
        ),
      ),
    )
  return found.length > 0 ? found : [ok(`with ${origin}, the daemon would find its store and a usable network config`)]
}

const MAX_SHOWN = 5

/** Reports flags with which the daemon cannot start, and lines that systemd reads otherwise than their author expects. */
export function optionsFile({ optionsFile: file, view }: Facts): Finding[] {
  if (file == null) return []
  const { path, problems, obstacles = [] } = file
  // While the running daemon cannot use its store either, a failed start says nothing about the flags.
  const isStoreAway = view.alive && view.status?.store.reachable === false
  const failedStarts = (isStoreAway ? [] : obstacles).map(({ message, remedy }): Finding => {
    const failure = `would fail to start with the flags in ${path}: ${message}`
    if (!view.alive) return error(`the daemon ${failure}`, remedy)
    const caution = steps(
      'Do not restart the daemon or reboot until you have fixed this.',
      step('Then apply the new flags.', sh`systemctl reload flannelette`),
    )
    return warning(`the daemon still runs with earlier flags, and ${failure}`, steps(remedy, caution))
  })
  const lines = problems
    .slice(0, MAX_SHOWN)
    .map(({ line, message, remedy }) => warning(`line ${line} of ${path} ${message}`, remedy))
  const found = [...failedStarts, ...lines]
  return found.length > 0 ? found : [ok(`systemd reads every line of ${path}`)]
}

/** flannelette-unit leaves out limits that would keep the node from working, and gives each reason in a comment here. */
const DROP_IN = 'systemd/system/flannelette.service.d/00-sandbox.conf'
const MAX_REASON_CHARACTERS = 200

/** Returns `null` without the drop-in, and if a file of the operator replaces it. */
export function readSandboxDropIn(): string | null {
  return existsSync(`/etc/${DROP_IN}`) ? null : orNull(() => readOwnFile(`/run/${DROP_IN}`))
}

/** The operator may have chosen this, so no finding is a warning, which would fail `--strict`. */
export function sandbox({ sandboxDropIn: dropIn }: Pick<Facts, 'sandboxDropIn'>): Finding[] {
  if (!dropIn) return []
  const reasons = [...dropIn.matchAll(/^# On this host (.*)\.$/gm)].map(([, text]) =>
    sanitize(text!, MAX_REASON_CHARACTERS),
  )
  if (reasons.length === 0) return [ok('the sandbox of the unit has all its limits on paths')]
  if (/^InaccessiblePaths=/m.test(dropIn)) return reasons.map((reason) => note(reason))
  if (!dropIn.includes('Exec line')) return [shownNote(reasons.join('; '))]
  const remedy =
    'To keep the limits, prefix your Exec line with +, as in ExecStartPre=+COMMAND. That command then runs outside the sandbox.'
  return [shownNote(reasons.join('; '), remedy)]
}

// The check of the unit's sandbox. The script flannelette-unit leaves out limits that would keep the node from working, and
// gives each reason in a comment of its drop-in.
import { existsSync } from 'node:fs'
import { orNull } from '../../../base/or-null.ts'
import { readOwnFile } from '../../../base/own-file.ts'
import { sanitize } from '../../../base/text.ts'
import { type Finding, note, ok } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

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
  const remedy =
    'an Exec line with the prefix +, as in ExecStartPre=+COMMAND, runs outside the sandbox, and leaves the limits in place'
  return [{ ...note(reasons.join('; '), remedy), isAlwaysShown: true }]
}

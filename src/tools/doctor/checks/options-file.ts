// The check of the unit's environment file: lines that systemd reads otherwise than their author expects.
import type { Facts } from '../facts.ts'
import { type Finding, ok, warning } from '../finding.ts'

const MAX_SHOWN = 5

export function optionsFile({ optionsFile: file }: Facts): Finding[] {
  if (file == null) return []
  const { path, problems } = file
  if (problems.length === 0) return [ok(`systemd reads every line of ${path}`)]
  return problems
    .slice(0, MAX_SHOWN)
    .map(({ line, message, remedy }) => warning(`line ${line} of ${path} ${message}`, remedy))
}

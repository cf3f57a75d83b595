// What `flannelette network` prints. Nothing here shows a PSK.

import { isJsonObject, type JsonObject, parseJsonObject } from '../../base/json-object.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { MASK } from '../../base/secrets.ts'
import { table } from '../../base/table.ts'
import type { Terminal } from '../../base/terminal.ts'
import { namedFew, pluralize } from '../../base/text.ts'
import { paragraph } from '../../base/wrap.ts'
import { checkNetworkConfig } from '../../config/check-network-config.ts'
import { type ConfigChange, changeInWords, configChanges } from '../../config/config-changes.ts'
import type { ChangePlan, ChangeResult } from '../../setup/network/change.ts'

interface ConfigData {
  /** `null` for a text that is not a JSON object. */
  readonly config: JsonObject | null
  /** `null` for a config with errors. */
  readonly derived: Readonly<Record<string, string>> | null
  readonly findings: readonly { readonly severity: string; readonly message: string }[]
}

export function configData(rawConfig: string): ConfigData {
  const config = parseJsonObject(rawConfig)
  const { derived, findings } = checkNetworkConfig(rawConfig)
  return { config: config && withoutPsk(config), derived, findings }
}

function withoutPsk(fields: JsonObject, isBackend = false): JsonObject {
  const shown = ([key, value]: [string, unknown]) => {
    if (key.toLowerCase() === 'psk' && value !== '') return [key, MASK]
    return [key, isJsonObject(value) && !isBackend ? withoutPsk(value, true) : value]
  }
  return Object.fromEntries(Object.entries(fields).map(shown))
}

export function configText(
  data: ConfigData & { readonly undo: readonly ConfigChange[] | null },
  terminal: Terminal,
): string {
  const { config, derived, findings, undo } = data
  const value = { title: 'VALUE', wrap: true }
  const keys = configChanges('{}', JSON.stringify(config)).map(({ key, after }) => [key, after ?? ''])
  const sections = [
    table(['KEY', value], keys, terminal),
    derived === null ? '' : table(['RESULT', value], Object.entries(derived), terminal),
    findings.map(({ severity, message }) => paragraph(message, terminal, `${severity}: `)).join(''),
    undo === null ? '' : `flannelette network undo would change:\n${changeLines(undo, terminal)}`,
  ]
  return sections.filter((section) => section !== '').join('\n')
}

function changeLines(changes: readonly ConfigChange[], terminal: Terminal): string {
  return changes.map((change) => paragraph(changeInWords(change), terminal, '  ')).join('')
}

export function planText({ changes, effects, restartNeeded }: ChangePlan, terminal: Terminal): string {
  const restart =
    restartNeeded.length === 0
      ? 'Every node applies the change by itself. It rolls back if it cannot start with the change, but not if a firewall drops its packets.'
      : `Restart the daemon of ${pluralize(restartNeeded.length, 'node')} afterwards: ${namedFew(restartNeeded)}. ` +
        'flanneld and nodes of an older init or join keep the old config until then; the others apply it by themselves.'
  const points = [...effects, restart].map((sentence) => paragraph(sentence, terminal, '- '))
  if (changes.length === 0) return `This confirms the network config:\n${points.join('')}\n`
  return `The network config changes:\n${changeLines(changes, terminal)}\n${points.join('')}\n`
}

export function outcomeText(outcome: ChangeResult['outcome'] | 'dry-run', isUndo: boolean, terminal: Terminal): string {
  if (outcome === 'declined' || outcome === 'dry-run') return 'Nothing was changed.\n'
  if (outcome === 'unchanged') {
    return `Nothing was changed: ${isUndo ? 'there is no change to undo' : 'the config has these values already'}.\n`
  }
  const next = steps(
    'Wrote the network config.',
    step('Check each host in a few seconds.', sh`flannelette status`),
    !isUndo && step('If something is wrong, revert the change.', sh`flannelette network undo`),
  )
  return paragraph(next, terminal)
}

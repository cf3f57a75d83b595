// `flannelette network`: prints and changes the network config in etcd.

import { FlanneletteError, usageError } from '../../base/errors.ts'
import { sh, step } from '../../base/remedy.ts'
import { terminalOf } from '../../base/terminal.ts'
import { readStandardInput } from '../../base/text-input.ts'
import { configChanges } from '../../config/config-changes.ts'
import { ETCD_FLAGS } from '../../config/flag-table.ts'
import type { ChangePlan, ChangeRequest, ChangeResult } from '../../setup/network/change.ts'
import { isPsk, type KeyAssignment, parseAssignments } from '../../setup/network/edit-config.ts'
import { hasStore, STORE_DIRECTORY } from '../../setup/store/etcd/layout.ts'
import { confirm } from '../confirm.ts'
import { addRunFlags, givenFlags } from '../run.ts'
import { noteOutdatedBackup } from '../setup/progress.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { configData, configText, outcomeText, planText } from './output.ts'

interface Flags {
  readonly output: OutputForm
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export function networkCommand(writers: Writers): CliCommand {
  return new CliCommand('network')
    .description('print or change the network config in etcd')
    .note('It uses the same etcd as the node on this host, unless --etcd-endpoints names another.')
    .example('flannelette network show', 'print the config')
    .example('flannelette network set Backend.Type=wireguard', 'encrypt the traffic between the hosts')
    .example('flannelette network undo', 'revert the last change')
    .exitCodes({ failed: 'refused, or etcd does not answer', notPermitted: 'not run as root' })
    .addCommand(showCommand(writers))
    .addCommand(setCommand(writers))
    .addCommand(undoCommand(writers))
}

function showCommand({ out }: Writers): CliCommand {
  const command = new CliCommand('show')
    .description('print the network config without its PSK, the values that follow from it, and what undo would change')
    .outputForms()
    .example('flannelette network show', 'print the config of the network of this node')
    .example('flannelette network show --etcd-endpoints http://192.0.2.10:2379', 'print the config in that etcd')
  return addRunFlags(command, ETCD_FLAGS).action(async ({ output }: Flags) => {
    process.title = 'flannelette network show'
    const { withNetwork } = await import('./access.ts')
    const { isInForce } = await import('../../setup/network/change.ts')
    const data = await withNetwork(givenFlags(command), 'read', async ({ stored }) => {
      const { text } = await stored.read()
      // The login of a node may not read the record, and undo reports one that is damaged.
      const last = await stored.readLastChange().catch((error: unknown) => {
        if (error instanceof FlanneletteError && !error.retryable) return null
        throw error
      })
      return {
        ...configData(text),
        undo: last !== null && isInForce(last, text) ? configChanges(text, last.before) : null,
      }
    })
    out(resultText(output, data, configText(data, terminalOf(process.stdout))))
  })
}

function setCommand(writers: Writers): CliCommand {
  const command = new CliCommand('set')
    .description('check a change of the network config, say what pods will notice, and write it')
    .argument(
      '<assignments...>',
      'KEY=VALUE; KEY= removes a key, and Backend.PSK=- reads the secret from standard input',
    )
    .note(
      'A new Backend.Type drops the keys that it does not read. Nodes of init and join apply the change by themselves.',
    )
    .example('flannelette network set Backend.MTU=1400', 'fit the tunnel into an underlay with a smaller MTU')
    .example('flannelette network set Backend.Type=wireguard --dry-run', 'only check, and say what would change')
    .example('wg genpsk | flannelette network set Backend.PSK=-', 'set a secret that no other user sees')
  return addChangeFlags(command).action(async (words: string[], flags: Flags) => {
    // Keeps a PSK and a password out of the process list.
    process.title = 'flannelette network set'
    const assignments = parseAssignments(words).map((assignment) => withSecret(assignment, writers))
    const { setKeys } = await import('../../setup/network/change.ts')
    await runChange(command, flags, writers, (request) => setKeys(assignments, request))
  })
}

function undoCommand(writers: Writers): CliCommand {
  const command = new CliCommand('undo')
    .description('restore the network config from before the last `network set`; a second undo changes nothing')
    .example('flannelette network undo', 'revert the last change')
    .example('flannelette network undo --dry-run', 'say what that would change')
  return addChangeFlags(command).action(async (flags: Flags) => {
    process.title = 'flannelette network undo'
    const { undoLastChange } = await import('../../setup/network/change.ts')
    await runChange(command, flags, writers, undoLastChange)
  })
}

function addChangeFlags(command: CliCommand): CliCommand {
  command
    .exitCodes({ ok: 'written, or nothing to change' })
    .option('-n, --dry-run', 'check and say what would change, but write nothing')
    .option('-y, --yes', 'do not ask on a terminal')
    .outputForms()
  return addRunFlags(command, ETCD_FLAGS)
}

function withSecret(assignment: KeyAssignment, { err }: Writers): KeyAssignment {
  if (!isPsk(assignment) || assignment.text === '') return assignment
  if (assignment.text !== '-') {
    err("warning: the shell's history and the log of sudo keep a PSK on the command line; Backend.PSK=- avoids that\n")
    return assignment
  }
  const text = readStandardInput('secret').trim()
  // A failed program before the pipe must not remove the PSK.
  if (text === '')
    throw usageError(
      'standard input holds no PSK',
      step('Pipe a key into the command.', sh`wg genpsk | flannelette network set Backend.PSK=-`),
    )
  return { ...assignment, text }
}

async function runChange(
  command: CliCommand,
  flags: Flags,
  { out, err }: Writers,
  change: (request: ChangeRequest) => Promise<ChangeResult>,
): Promise<void> {
  const { withNetwork } = await import('./access.ts')
  const agrees = async (plan: ChangePlan): Promise<boolean> => {
    if (flags.output === 'text') out(planText(plan, terminalOf(process.stdout)))
    if (flags.dryRun || flags.yes) return !flags.dryRun
    if (!process.stdin.isTTY && !plan.removesSubnets) return true
    if (flags.output !== 'text') err(planText(plan, terminalOf(process.stderr)))
    if (process.stdin.isTTY) return confirm('Write this change?')
    throw usageError(
      'this change removes the IPv6 subnets, and there is no terminal to ask on',
      'Add --yes to confirm.',
    )
  }
  const { result, applyingNode } = await withNetwork(givenFlags(command), 'write', async (network) => ({
    result: await change({ ...network, agrees }),
    applyingNode: network.applyingNode,
  }))
  const { changes, effects, restartNeeded, isClosedHere, rawConfig } = result
  const outcome = result.outcome === 'declined' && flags.dryRun ? 'dry-run' : result.outcome
  const data = { outcome, changes, effects, restartNeeded, isClosedHere, config: configData(rawConfig).config }
  const isConfirmation = outcome === 'unchanged' && effects.length > 0
  const text = isConfirmation
    ? 'Confirmed the network config.\n'
    : outcomeText(outcome, command.name() === 'undo', terminalOf(process.stdout))
  out(resultText(flags.output, data, text))
  // The exit code stays that of the real change, which is not refused. Scripts take the missing rule from a dry run.
  if (outcome === 'dry-run' && isClosedHere) {
    err('warning: this change would fail, because the firewall of this host drops the new tunnel; add the rule first\n')
  }
  const isOwnStore = !givenFlags(command).has('etcd-endpoints') && hasStore(STORE_DIRECTORY)
  if (outcome === 'changed' && isOwnStore) noteOutdatedBackup(err)
  if (outcome === 'changed' && applyingNode !== null) {
    const { awaitChange } = await import('../../setup/network/await-change.ts')
    await awaitChange(applyingNode, rawConfig)
  }
}

// `flannelette network`: prints and changes the network config in etcd.

import { systemClock } from '../../base/clock.ts'
import { EXIT, FlanneletteError, usageError } from '../../base/errors.ts'
import { sh, step } from '../../base/remedy.ts'
import { terminalOf } from '../../base/terminal.ts'
import { readStandardInput } from '../../base/text-input.ts'
import { CliCommand } from '../../command/command.ts'
import { confirm } from '../../command/confirm.ts'
import { type OutputForm, resultText, type Writers } from '../../command/result.ts'
import { configChanges } from '../../config/config-changes.ts'
import { ETCD_FLAGS } from '../../config/flag-table.ts'
import type { ChangePlan, ChangeRequest, ChangeResult } from '../../setup/config/change.ts'
import { isPsk, type KeyAssignment, parseAssignments } from '../../setup/config/edit-config.ts'
import { hasStore, STORE_DIRECTORY } from '../../setup/etcd/layout.ts'
import { addRunFlags, givenFlags } from '../run.ts'
import { noteOutdatedBackup } from '../setup/progress.ts'
import { configData, configText, outcomeText, planText } from './output.ts'

interface Flags {
  readonly output: OutputForm
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly force?: boolean
}

type Exit = (code: number) => void

export function networkCommand(writers: Writers, exit: Exit): CliCommand {
  return new CliCommand('network')
    .description('print or change the network config in etcd')
    .note('It uses the same etcd as the node on this host, unless --etcd-endpoints names another.')
    .example('flannelette network show', 'print the config')
    .example('flannelette network set Backend.Type=wireguard', 'encrypt the traffic between the hosts')
    .example('flannelette network undo', 'revert the last change')
    .exitCodes({ failed: 'refused, or etcd does not answer', notPermitted: 'not run as root' })
    .addCommand(showCommand(writers))
    .addCommand(setCommand(writers, exit))
    .addCommand(undoCommand(writers, exit))
}

function showCommand({ out }: Writers): CliCommand {
  const command = new CliCommand('show')
    .description(
      'print the network config without its PSK, its derived values, the nodes that lack it, and what undo would change',
    )
    .outputForms()
    .example('flannelette network show', 'print the config of the network of this node')
    .example('flannelette network show --etcd-endpoints http://192.0.2.10:2379', 'print the config in that etcd')
  return addRunFlags(command, ETCD_FLAGS).action(async ({ output }: Flags) => {
    process.title = 'flannelette network show'
    const { withNetwork } = await import('./access.ts')
    const { isInForce, textAfterUndo } = await import('../../setup/config/change.ts')
    const { backendKeptByMost } = await import('../../model/lease/implied-backend.ts')
    const { readOutcomes } = await import('../../setup/config/node-outcomes.ts')
    const data = await withNetwork(givenFlags(command), 'read', async ({ stored }) => {
      const { text } = await stored.read()
      // The login of a node may not read the record, and undo reports one that is damaged.
      const last = await stored.readLastChange().catch((error: unknown) => {
        if (error instanceof FlanneletteError && !error.retryable) return null
        throw error
      })
      return {
        ...configData(text, backendKeptByMost(await stored.readLeases())),
        nodes: await readOutcomes(stored, text),
        undo: last !== null && isInForce(last, text) ? configChanges(text, textAfterUndo(last, text)) : null,
      }
    })
    out(resultText(output, data, configText(data, terminalOf(process.stdout))))
  })
}

function setCommand(writers: Writers, exit: Exit): CliCommand {
  const command = new CliCommand('set')
    .description('check a change of the network config, say what pods will notice, write it, and wait for the nodes')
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
    const { setKeys } = await import('../../setup/config/change.ts')
    exit(await runChange(command, flags, writers, (request) => setKeys(assignments, request)))
  })
}

function undoCommand(writers: Writers, exit: Exit): CliCommand {
  const command = new CliCommand('undo')
    .description('restore the network config from before the last `network set`; a second undo changes nothing')
    .example('flannelette network undo', 'revert the last change')
    .example('flannelette network undo --dry-run', 'say what that would change')
  return addChangeFlags(command).action(async (flags: Flags) => {
    process.title = 'flannelette network undo'
    const { undoLastChange } = await import('../../setup/config/change.ts')
    exit(await runChange(command, flags, writers, undoLastChange))
  })
}

function addChangeFlags(command: CliCommand): CliCommand {
  command
    .exitCodes({
      ok: 'etcd has the config, and no running node has failed to apply it',
      failed: 'refused, also in a dry run; a node has failed to apply the config; or etcd does not answer',
    })
    .option('-n, --dry-run', 'check and say what would change, but write nothing')
    .option('-y, --yes', 'do not ask; a script needs this to give up encryption, a PSK or IPv6 subnets')
    .option('--force', 'write the change although it is expected to cut containers off')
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

/** Resolves with the exit code. */
async function runChange(
  command: CliCommand,
  flags: Flags,
  writers: Writers,
  change: (request: ChangeRequest) => Promise<ChangeResult>,
): Promise<number> {
  const { out, err } = writers
  const { withNetwork } = await import('./access.ts')
  const { awaitOutcomes } = await import('../../setup/config/node-outcomes.ts')
  const isOwnStore = !givenFlags(command).has('etcd-endpoints') && hasStore(STORE_DIRECTORY)
  const { result, nodes, applyingNode } = await withNetwork(givenFlags(command), 'write', async (network) => {
    const result = await change({ ...network, agrees: (plan) => agreesTo(plan, flags, writers) })
    if (result.outcome === 'changed') {
      if (flags.output === 'text') out('Wrote the network config. Waiting for the nodes to apply it.\n')
      if (isOwnStore) noteOutdatedBackup(err)
    }
    // A command that is repeated after a failure changes nothing, and must not succeed for that reason.
    const waits = result.outcome !== 'declined' && !flags.dryRun
    const nodes = waits ? await awaitOutcomes(network.stored, result.rawConfig, systemClock()) : []
    return { result, nodes, applyingNode: network.applyingNode }
  })
  const { changes, effects, restartNeeded, isClosedHere, predictsOutage, weakensEncryption, rawConfig } = result
  const outcome = result.outcome === 'declined' && flags.dryRun ? 'dry-run' : result.outcome
  const hasFailed = nodes.some(({ state }) => state === 'failed')
  if (outcome === 'changed' && applyingNode !== null && !hasFailed) {
    const { awaitChange } = await import('../../setup/config/await-change.ts')
    await awaitChange(applyingNode, rawConfig, systemClock())
  }
  const plan = { changes, effects, restartNeeded, isClosedHere, predictsOutage, weakensEncryption }
  const data = { outcome, ...plan, config: configData(rawConfig).config, nodes }
  out(
    resultText(
      flags.output,
      data,
      outcomeText({ outcome, nodes, isUndo: command.name() === 'undo' }, terminalOf(process.stdout)),
    ),
  )
  if (predictsOutage && !flags.force) {
    throw new FlanneletteError('setup-failed', 'this change would cut containers off', {
      remedy: 'Remove the cause that the plan names, or add --force.',
    })
  }
  return hasFailed ? EXIT.failed : EXIT.ok
}

/** Shows the plan. @throws FlanneletteError `usage` if it needs a consent that nobody can give */
async function agreesTo(plan: ChangePlan, flags: Flags, { out, err }: Writers): Promise<boolean> {
  if (flags.output === 'text') out(planText(plan, terminalOf(process.stdout)))
  if (flags.dryRun || (plan.predictsOutage && !flags.force)) return false
  const loss = lossOf(plan)
  if (flags.yes || (!process.stdin.isTTY && loss === null)) return true
  if (flags.output !== 'text') err(planText(plan, terminalOf(process.stderr)))
  if (process.stdin.isTTY) return confirm(loss === null ? 'Write this change?' : `This change ${loss}. Write it?`)
  throw usageError(`this change ${loss}, and there is no terminal to ask on`, 'Add --yes to confirm.')
}

function lossOf({ weakensEncryption, removesSubnets }: ChangePlan): string | null {
  const losses = [weakensEncryption && 'gives up encryption or its PSK', removesSubnets && 'removes the IPv6 subnets']
  return losses.filter(Boolean).join(' and ') || null
}

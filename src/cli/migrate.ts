// `flannelette migrate etcd-v2`: copies the network config and the leases from etcd's v2 key space to that of v3.
import { EXIT } from '../base/errors.ts'
import { table } from '../base/table.ts'
import { type Terminal, terminalOf } from '../base/terminal.ts'
import { formatSpan, pluralize, sanitize } from '../base/text.ts'
import { paragraph } from '../base/wrap.ts'
import { CliCommand } from '../command/command.ts'
import { agreement } from '../command/confirm.ts'
import { type OutputForm, resultText, type Writers } from '../command/result.ts'
import { type EtcdOptions, etcdOptions } from '../config/etcd-options.ts'
import { ETCD_FLAGS } from '../config/flag-table.ts'
import { FlagValues } from '../config/flag-values.ts'
import type { CopyState, KeyCopy } from '../daemon/store/migration.ts'
import { addRunFlags, FLAG_NOTES, givenFlags } from './run.ts'

interface Flags {
  readonly output: OutputForm
  readonly yes?: true
  readonly dryRun?: true
}

const MOVE_ALL =
  "Nodes that use v2 and nodes that use v3 do not see each other's changes. Move all nodes before a new one joins."

export function migrateCommand(output: Writers, exit: (code: number) => void): CliCommand {
  const command = new CliCommand('etcd-v2')
    .description("copy the network config and the leases from etcd's API v2, which flannel used up to 0.17, to v3")
    .note(`Leases keep their remaining time. Only empty keys are written, and nothing changes in v2. ${MOVE_ALL}`)
    .note(FLAG_NOTES)
    .example('flannelette migrate etcd-v2 --dry-run', 'print the plan')
    .example('flannelette migrate etcd-v2 --etcd-endpoints http://192.0.2.10:2379 --yes', 'copy without asking')
    .exitCodes({ ok: 'done, or v3 already has everything', failed: 'failed, or a key conflicts with one of v3' })
    .option('-y, --yes', 'copy without asking')
    .option('-n, --dry-run', 'only print the plan')
    .outputForms()
  addRunFlags(command, ETCD_FLAGS).action(async (flags: Flags) => {
    const copies = await migrate(etcdOptions(new FlagValues(givenFlags(command), process.env)), flags, output)
    const keys = copies.map(({ key, holder, ttlSeconds, state, why }) => ({ key, holder, ttlSeconds, state, why }))
    output.out(resultText(flags.output, { dryRun: flags.dryRun === true, keys }))
    exit(count(copies, 'conflict') > 0 ? EXIT.failed : EXIT.ok)
  })
  return new CliCommand('migrate')
    .description('move a network of flannel to a store that flannelette reads')
    .example('flannelette migrate etcd-v2 --dry-run', "print what would be copied from etcd's API v2")
    .example('flannelette migrate etcd-v2', 'print it, ask, and copy')
    .addCommand(command)
}

/** Prints the plan, and runs it if the operator agrees. Resolves with the state of each key. */
async function migrate(etcd: EtcdOptions, flags: Flags, output: Writers): Promise<readonly KeyCopy[]> {
  const { openMigration } = await import('../daemon/store/migration.ts')
  const isText = flags.output === 'text'
  const write = isText ? output.out : output.err
  const terminal = terminalOf(isText ? process.stdout : process.stderr)
  const agrees = agreement('migrate asks before it writes', flags.yes, 'Use --yes, or --dry-run to print the plan.')
  const migration = openMigration(etcd)
  try {
    const plan = await migration.plan()
    const planned = count(plan.copies, 'copy')
    write(copyTable(plan.copies, terminal))
    if (planned === 0) write('nothing to copy\n')
    if (planned === 0 || flags.dryRun || !(await agrees(`Copy ${pluralize(planned, 'key')}?`))) return plan.copies
    const copies = await migration.run(plan)
    const failed = copies.filter(({ state }, index) => state !== 'copied' && plan.copies[index]!.state === 'copy')
    if (failed.length > 0) write(`\n${copyTable(failed, terminal)}`)
    write(paragraph(`Copied ${pluralize(count(copies, 'copied'), 'key')}. ${MOVE_ALL}`, terminal))
    return copies
  } finally {
    migration.close()
  }
}

function count(copies: readonly KeyCopy[], state: CopyState): number {
  return copies.filter((copy) => copy.state === state).length
}

function copyTable(copies: readonly KeyCopy[], terminal: Terminal): string {
  const rows = copies.map(({ key, holder, ttlSeconds, state, why }) => [
    sanitize(key, 200),
    holder ?? '-',
    ttlSeconds === null ? 'never' : `in ${formatSpan(ttlSeconds * 1000)}`,
    why === '' ? state : `${state}: ${why}`,
  ])
  return table(['KEY', 'NODE', 'EXPIRES', { title: 'PLAN', wrap: true }], rows, terminal)
}

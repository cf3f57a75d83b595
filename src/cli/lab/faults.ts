// `flannelette lab fault` with one command for each row of the fault table, and `flannelette lab heal`.

import { shellCommand } from '../../base/shell-command.ts'
import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import { CliCommand } from '../../command/command.ts'
import { runDelayLine } from '../../learn/lab/faults/delay-line.ts'
import type { FaultRow } from '../../learn/lab/faults/fault.ts'
import { FAULTS } from '../../learn/lab/faults/table.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { faultsText } from './output.ts'
import { type LabFlags, labSubcommand, printResult } from './subcommand.ts'

export function faultCommand(): CliCommand {
  const command = new CliCommand('fault')
    .description('cause a fault; `status` shows it, `heal` removes it')
    .example('flannelette lab fault loss 1', 'drop 1 % of the packets between hosts')
    .example('flannelette lab fault mtu 1300 host2', 'lose the large packets of a host')
    .example('flannelette lab fault crash host3', 'kill the daemon of a host')
  for (const [kind, row] of Object.entries(FAULTS)) command.addCommand(rowCommand(kind, row))
  return command
}

function rowCommand(kind: string, row: FaultRow): CliCommand {
  const command = labSubcommand(kind, row.about).outputForms().note(row.symptom)
  if (row.usage !== '') command.arguments(row.usage)
  for (const [words, about] of row.examples) {
    command.example(shellCommand('flannelette', 'lab', 'fault', kind, ...words.split(' ').filter(Boolean)), about)
  }
  if (row.examples.length === 1)
    command.example(`${command.examples[0]?.line} --name demo`, 'do the same in the lab named demo')
  return command.action(async () => {
    const flags = command.opts<LabFlags>()
    const fault = row.parse(command.args)
    await Lab.enter(flags.name).fault(fault)
    printResult(flags, fault, `${row.describe(fault)}\n`)
    if (flags.output === 'text') process.stderr.write(paragraph(row.symptom, terminalOf(process.stderr), 'expect: '))
  })
}

export function healCommand(): CliCommand {
  return labSubcommand('heal', 'remove faults, and start daemons that do not run')
    .outputForms()
    .example('flannelette lab heal', 'remove every fault')
    .example('flannelette lab heal host3', 'remove the faults of one host')
    .argument('[what]', 'a kind of fault, such as loss, or a host (default: everything)')
    .action(async (what: string | undefined, flags: LabFlags) => {
      const lab = Lab.enter(flags.name)
      await lab.heal(what)
      const faults = await lab.countedFaults()
      printResult(flags, { faults }, faultsText(faults, terminalOf(process.stdout)))
    })
}

/** The process that a lab starts where the kernel has no netem; not for operators. */
export function delayLineCommand(): CliCommand {
  return new CliCommand('delay-line').argument('<json>').action((json: string) => runDelayLine(JSON.parse(json)))
}

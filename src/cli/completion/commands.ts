// `flannelette completion SHELL` prints a script; the script calls `flannelette __complete` at each Tab.
import { Argument } from 'commander'
import { escapeControls } from '../../base/text.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { completions } from './candidates.ts'
import { liveValues } from './live-values.ts'
import { COMPLETION_SCRIPTS } from './scripts.ts'

export function completionCommand({ out }: Writers): CliCommand {
  return new CliCommand('completion')
    .description('print a script that completes commands, flags, peers and members of labs')
    .addArgument(new Argument('<shell>', 'shell that reads the script').choices(Object.keys(COMPLETION_SCRIPTS)))
    .outputForms()
    .example('source <(flannelette completion bash)', 'in ~/.bashrc')
    .example('source <(flannelette completion zsh)', 'in ~/.zshrc, after compinit')
    .example('flannelette completion fish | source', 'in ~/.config/fish/config.fish')
    .action((shell: keyof typeof COMPLETION_SCRIPTS, { output }: { output: OutputForm }) => {
      const script = COMPLETION_SCRIPTS[shell]
      out(resultText(output, { shell, script }, script))
    })
}

export function candidatesCommand({ out }: Writers): CliCommand {
  return new CliCommand('__complete')
    .description('print the candidates for the last word of a command line')
    .argument('[words...]', 'the words up to the cursor, after --')
    .action(async (words: string[], _: unknown, self: CliCommand) => {
      const found = await completions(self.parent!, words, liveValues)
      if (found === 'files') return out(':files\n')
      const lines = found.map(([value, meaning = '']) => [value, meaning].map(escapeControls).join('\t').trimEnd())
      out(lines.map((line) => `${line}\n`).join(''))
    })
}

// A command together with its documentation. Help, man pages and completion are made from it.
import { Command, Option } from 'commander'
import type { EXIT } from '../base/errors.ts'

type ExitMeanings = Readonly<Partial<Record<keyof typeof EXIT, string>>>

export interface Example {
  readonly line: string
  readonly about: string
}

export class CliCommand extends Command {
  declare readonly commands: readonly CliCommand[]
  declare parent: CliCommand | null
  readonly examples: Example[] = []
  readonly notes: string[] = []
  #exits: ExitMeanings = {}

  /** Adds an example; each command has two or three. */
  example(line: string, about: string): this {
    this.examples.push({ line, about })
    return this
  }

  /** Adds a paragraph that follows the options. */
  note(text: string): this {
    this.notes.push(text)
    return this
  }

  /** Documents exit codes, in addition to those of the parent command or in their place. */
  exitCodes(meanings: ExitMeanings): this {
    this.#exits = meanings
    return this
  }

  /** Adds `-o text|json|yaml`, with `more` forms, and `--json`. The action prints its result with `resultText`. */
  outputForms(...more: string[]): this {
    const forms = ['text', 'json', 'yaml', ...more]
    this.addOption(new Option('-o, --output <form>', 'form of the result').choices(forms).default('text'))
    this.option('--json', 'same as -o json')
    return this.on('option:json', () => this.setOptionValueWithSource('output', 'json', 'cli'))
  }

  /** The exit codes of this command. The root lists the codes of all commands, so no command inherits them. */
  get exits(): ExitMeanings {
    const inherited = this.parent?.parent ? this.parent.exits : { ok: 'done', usage: 'wrong usage' }
    return { ...inherited, ...this.#exits }
  }

  /** The words that call this command: `flannelette`, `lab`, `ping`. */
  get path(): string[] {
    return [...(this.parent?.path ?? []), this.name()]
  }

  get listedCommands(): CliCommand[] {
    const visible = this.createHelp().visibleCommands(this)
    return this.commands.filter((command) => visible.includes(command))
  }

  get tree(): CliCommand[] {
    return [this, ...this.listedCommands.flatMap((command) => command.tree)]
  }
}

// `flannelette man-pages DIR`, for packagers: renders the page of each command in the macros of man(7).

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeDirectory } from '../base/directories.ts'
import { usageError } from '../base/errors.ts'
import { fileProblem } from '../base/own-file.ts'
import { packageVersion } from '../base/version.ts'
import { shellLines } from '../base/wrap.ts'
import { CliCommand } from './command.ts'
import { pageOf, type TermList } from './page.ts'

/** What 80 columns leave between the margins of man. */
const TEXT_COLUMNS = 70

export function manPagesCommand(): CliCommand {
  return new CliCommand('man-pages')
    .description('write a man page of section 1 for each command')
    .argument('<directory>', 'created if it is missing')
    .example('flannelette man-pages /usr/local/share/man/man1', 'install the pages')
    .example('SOURCE_DATE_EPOCH=1767225600 flannelette man-pages man1', 'set their date, for a reproducible package')
    .action((directory: string, _: unknown, self: CliCommand) => {
      const seconds = Number.parseInt(process.env.SOURCE_DATE_EPOCH ?? '', 10)
      const date = Number.isNaN(seconds) ? new Date() : new Date(seconds * 1000)
      try {
        makeDirectory(directory)
        for (const command of self.parent!.tree)
          writeFileSync(join(directory, `${nameOf(command)}.1`), manPage(command, date))
      } catch (error) {
        throw usageError(`${directory} cannot be written: ${fileProblem(error)}`, 'Choose another directory.')
      }
    })
}

function nameOf(command: CliCommand): string {
  return command.path.join('-')
}

function manPage(command: CliCommand, date: Date): string {
  const { synopsis, description, lists, notes, examples, exits } = pageOf(command)
  const related = [...(command.parent === null ? [] : [command.parent]), ...command.listedCommands]
  const exampleLines = examples.flatMap(({ line, about }) => {
    return ['.PP', roff(`# ${about}`), '.EX', ...shellLines(line, TEXT_COLUMNS).map(roff), '.EE']
  })
  const lines = [
    `.TH ${nameOf(command).toUpperCase()} 1 ${date.toISOString().slice(0, 10)} "flannelette ${packageVersion()}" ""`,
    // No hyphenation and no justification, for groff before and after 1.23.
    '.nr HY 0\n.nh\n.ds AD l\n.ad l',
    ...section('Name', [roff(`${nameOf(command)} - ${command.description()}`)]),
    ...section('Synopsis', [bold(synopsis)]),
    ...section('Description', [[description, ...notes].map(roff).join('\n.PP\n')]),
    ...lists.flatMap(listSection),
    ...listSection({ ...exits, title: 'Exit status' }),
    ...section('Examples', exampleLines.slice(1)), // the heading begins the first paragraph
    ...section('See also', [related.map((other) => `${bold(nameOf(other))}(1)`).join(',\n')]),
  ]
  return `${lines.join('\n')}\n`
}

function section(title: string, lines: readonly string[]): string[] {
  return [`.SH "${title.toUpperCase()}"`, ...lines]
}

function listSection({ title, entries }: TermList): string[] {
  const lines = entries.flatMap(([term, meaning]) => ['.TP', bold(term), roff(meaning)])
  return section(title, lines)
}

function bold(text: string): string {
  return `\\fB${roff(text)}\\fR`
}

/** Characters that roff interprets, or replaces by typographic ones that a shell does not accept (groff_char(7)). */
const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\e',
  '-': '\\-',
  "'": '\\(aq',
  '`': '\\(ga',
  '^': '\\(ha',
  '~': '\\(ti',
  '…': '...',
}

function roff(text: string): string {
  return [...text]
    .map((character) => ESCAPES[character] ?? character)
    .join('')
    .replace(/^\./, '\\&.')
}

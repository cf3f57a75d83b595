// docs/configuration.md and docs/commands.md agree with the exit codes and the command line.
import { expect, test } from 'vitest'
import { EXIT } from '../src/base/errors.ts'
import { commandsPage } from './support/docs/commands-page.ts'
import { textOf } from './support/rules/source-tree.ts'

// The page loads every command, which on a busy machine can outlast the time limit of a test.
const COMMANDS_PAGE = await commandsPage()

test('docs/commands.md is generated from the command definitions', async () => {
  // `npm run vitest -- run test/configuration-page.test.ts -u` writes it.
  await expect(COMMANDS_PAGE).toMatchFileSnapshot('../docs/commands.md')
})

test('docs/configuration.md lists every exit code', () => {
  const section = textOf('docs/configuration.md').split('\n## Exit codes\n')[1]!
  expect(section.match(/(?<=^\| )\d+/gm)!.map(Number)).toEqual(Object.values(EXIT))
})

// Rules for every command, checked on the whole tree of commands.
import { readdirSync } from 'node:fs'
import { describe, expect, test, vi } from 'vitest'
import { helpText } from '../src/command/help.ts'
import { normalizeFlags } from '../src/main.ts'
import { commandTree } from './support/commands/command-line.ts'
import { codeBlocks } from './support/docs/code-blocks.ts'
import { ROOT, textOf } from './support/rules/source-tree.ts'

const COMMANDS = (await commandTree()).map((command) => [command.path.join(' '), command] as const)

/** Commands whose output is a log, or that of another program. */
const WITHOUT_RESULT = ['run', 'names', 'web', 'playground', 'serve', 'exec', 'shell', 'tunnel', 'install-cni-config']

const wordsOf = (text: string) => text.split(/\s+/).filter((word) => word !== '\\' && word !== '#')

/** Parses the first call of `flannelette` in a line for a shell. No command runs. */
async function expectAccepted(line: string): Promise<void> {
  const [, call] = /flannelette ((?:'[^']*'|"[^"]*"|[^|)>&#;])*)/.exec(line)!
  const words = call!.match(/(?:'[^']*'|"[^"]*"|\S)+/g)!.map((word) => word.replace(/^(['"])(.*)\1$/, '$2'))
  const tree = await commandTree(words)
  const action = vi.fn()
  // `multicast` has both an action and a subcommand, which Commander shows only in a private field.
  for (const command of tree.filter((candidate) => Reflect.get(candidate, '_actionHandler'))) command.action(action)
  expect.soft(() => tree[0]!.parse(normalizeFlags(words), { from: 'user' }), line).not.toThrow()
  expect.soft(action, line).toHaveBeenCalledOnce()
}

test('every call of flannelette in the commands of the manual is accepted', async () => {
  const pages = readdirSync(`${ROOT}/docs`, { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('.md'),
  )
  const calls = pages
    .flatMap((path) => codeBlocks(textOf(`docs/${path}`).replace(/^ +```/gm, '```'), 'sh'))
    .flatMap((block) => block.replaceAll('\\\n', ' ').split('\n'))
    .flatMap((line) => /(?:^ *|sudo |\| |-- |ssh \S+ )(flannelette .*)/.exec(line)?.[1] ?? [])
    // The parser looks for that folder.
    .filter((call) => !call.includes('--build old='))
  expect(calls).toContain('flannelette lab down')
  for (const call of new Set(calls)) await expectAccepted(call)
})

describe.each(COMMANDS)('%s', (name, command) => {
  const help = (columns: number) => helpText(command, { colour: false, unicode: false, columns })

  test('has a help that fits 80 and 120 columns, with the same words', () => {
    for (const columns of [80, 120]) expect(help(columns)).not.toMatch(new RegExp(`.{${columns + 1}}`))
    expect(wordsOf(help(80))).toEqual(wordsOf(help(120)))
  })

  test('has two or three examples of itself, after the options', () => {
    expect([2, 3]).toContain(command.examples.length)
    for (const { line } of command.examples) expect(line).toContain(name)
    expect(help(80)).toMatch(/^Usage: .*\nOptions:\n.*\nExamples:\n.*\nExit codes:\n/s)
  })

  test('accepts its examples', async () => {
    for (const { line } of command.examples) await expectAccepted(line)
  })

  test('accepts 5, 5s and 2m for each duration', () => {
    for (const { flags, parseArg } of command.options.filter((option) => /<(duration|seconds)>/.test(option.flags))) {
      for (const text of ['5', '5s', '2m']) expect(parseArg?.(text, undefined), flags).toBeTruthy()
    }
  })

  test('follows the conventions for flags', () => {
    if (command.commands.length === 0 && !WITHOUT_RESULT.includes(command.name())) {
      const output = command.options.find(({ short }) => short === '-o')
      expect(output?.argChoices?.slice(0, 3), 'call outputForms()').toEqual(['text', 'json', 'yaml'])
    }
    for (const { short, long } of command.options.filter((option) => option.long !== undefined)) {
      expect(short === '-n', long).toBe(long === '--dry-run')
      expect(short === '-c', long).toBe(long === '--count')
    }
  })
})

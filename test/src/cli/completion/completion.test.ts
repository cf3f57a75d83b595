// The candidates for the last word of a command line.
import { expect, test } from 'vitest'
import { commandTree, runMain } from '../../../support/commands/command-line.ts'

async function candidates(line: string): Promise<string[]> {
  const { out, err } = await runMain('__complete', '--', ...line.split(' '))
  expect(err).toBe('')
  return out.match(/^[^\t\n]+/gm) ?? []
}

test('every command and every flag is offered', async () => {
  for (const command of (await commandTree()).slice(1)) {
    const words = command.path.slice(1).join(' ')
    expect(await candidates(words.slice(0, -1))).toContain(command.name())
    expect(await candidates(`${words} -`)).toEqual([
      ...command.options.filter(({ hidden }) => !hidden).map(({ long, short }) => long ?? short),
      '--help',
    ])
  }
})

test.each([
  ['doctor -o ', ['text', 'json', 'yaml']],
  ['run --dataplane=k', ['--dataplane=kernel']],
  ['run --ip-masq=f', ['--ip-masq=false']],
  ['run --ip-masq -driver r', ['raw']],
  ['run --etcd-prefix ', []],
  ['config check -o json ', [':files']],
  ['lab exec host1 -- ls -', [':files']],
  ['ping --state-dir /nowhere ', []],
  ['--vers', ['--version']],
  ['__', []],
])('"%s" continues with %j', async (line, expected) => {
  expect(await candidates(line)).toEqual(expected)
})

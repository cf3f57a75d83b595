// Man pages, as groff renders them.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { commandTree, runMain } from '../../support/commands/command-line.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test('each command has a page without warnings, in 80 columns, whose flags and examples can be copied', {
  tags: ['groff'],
}, async () => {
  const directory = join(temporaryDirectory(), 'man1')
  await runMain('man-pages', directory)
  const commands = await commandTree()
  const files = commands.map(({ path }) => join(directory, `${path.join('-')}.1`))
  const { stdout, stderr } = spawnSync('groff', ['-man', '-ww', '-Tutf8', '-P-cbou', ...files], { encoding: 'utf8' })
  expect(stderr).toBe('')
  expect(stdout.match(/.{81,}|.*[^\n -~─].*/g)).toBeNull()
  const pages = stdout
    .replace(/\\\n +/g, '')
    .split(/^NAME$/m)
    .slice(1)
  for (const [index, { options, examples }] of commands.entries()) {
    for (const { long, short, hidden } of options) if (!hidden) expect(pages[index]).toContain(long ?? short)
    for (const { line } of examples) expect(pages[index]).toContain(line)
  }
})

test.each(['/dev/null/man1', '/proc/man/man1'])('%s cannot be written, which is wrong usage', async (path) => {
  expect(await runMain('man-pages', path)).toMatchObject({
    code: 2,
    err: expect.stringContaining('another directory'),
  })
})

// A block in a file of the operator, and its removal.
import { appendFileSync, existsSync, lstatSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { putBlock, readAroundBlock, restoreBlock } from '../../../src/setup/files.ts'
import { SetupRecord } from '../../../src/setup/record.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

function place() {
  const directory = temporaryDirectory()
  const record = new SetupRecord({ role: 'first', manager: 'foreground' }, `${directory}/record/setup.json`)
  const undo = () => record.undo('all', async (change) => (change.kind === 'block' ? restoreBlock(change) : undefined))
  return { path: `${directory}/options`, record, undo }
}

test.each(['', 'A=1\n', 'A=1', 'A=1\n\n', '# f\xfcr uns\r\n'])(
  'the file %j gets its bytes and its mode back',
  async (text) => {
    const { path, record, undo } = place()
    writeFileSync(path, text, { encoding: 'latin1', mode: 0o640 })
    expect([putBlock(record, path, 'B=1\n'), putBlock(record, path, 'B=1\n')]).toEqual([true, false])
    putBlock(record, path, 'B=ü\n')
    expect(readAroundBlock(path).block).toBe('B=ü\n')
    expect(statSync(path).mode & 0o777).toBe(0o600)
    await undo()
    expect([readFileSync(path, 'latin1'), statSync(path).mode & 0o777]).toEqual([text, 0o640])
  },
)

test.each([
  [null, '', null],
  [null, 'C=3\n', 'C=3\n'],
  ['A=1', 'C=3\n', 'A=1\nC=3\n'],
])('a file %j with the later lines %j becomes %j', async (text, added, expected) => {
  const { path, record, undo } = place()
  if (text !== null) writeFileSync(path, text)
  putBlock(record, path, 'B=2\n')
  appendFileSync(path, added)
  await undo()
  expect(existsSync(path) ? readFileSync(path, 'utf8') : null).toBe(expected)
})

test('a link stays a link', () => {
  const { path, record } = place()
  writeFileSync(`${path}.real`, 'A=1\n')
  symlinkSync(`${path}.real`, path)
  putBlock(record, path, 'B=2\n')
  expect([lstatSync(path).isSymbolicLink(), readAroundBlock(path)]).toEqual([
    true,
    { outside: 'A=1\n', block: 'B=2\n' },
  ])
})

test('a block without its last line is refused, so that no line of the operator goes with it', () => {
  const { path, record } = place()
  putBlock(record, path, 'B=2\n')
  writeFileSync(path, readFileSync(path, 'utf8').replace(/# END.*/, 'C=3'))
  expect(() => readAroundBlock(path)).toThrow('lacks the line')
})

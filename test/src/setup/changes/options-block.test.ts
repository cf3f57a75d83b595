// A block in a file of the operator, and its removal.
import { appendFileSync, existsSync, lstatSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { putBlock, readAroundBlock, restoreBlock } from '../../../../src/setup/changes/options-block.ts'
import { SetupRecord } from '../../../../src/setup/changes/record.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

function place() {
  const directory = temporaryDirectory()
  const record = new SetupRecord({ role: 'first', manager: 'foreground' }, `${directory}/record/setup.json`)
  const warnings: string[] = []
  const undo = () =>
    record.undo('all', async (change) =>
      change.kind === 'block' ? void warnings.push(...restoreBlock(change)) : undefined,
    )
  return { path: `${directory}/options`, record, undo, warnings }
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
  expect([lstatSync(path).isSymbolicLink(), readAroundBlock(path)]).toMatchObject([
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

const STORE = "FLANNELETTE_ETCD_ENDPOINTS='https://192.0.2.1:2479'\nFLANNELETTE_ETCD_PASSWORD='hunter2'\n"

function editedAfterSetup(edit: (text: string) => string) {
  const host = place()
  writeFileSync(host.path, 'A=1\n', { mode: 0o644 })
  putBlock(host.record, host.path, STORE)
  writeFileSync(host.path, edit(readFileSync(host.path, 'utf8')))
  return host
}

test.each<[string, (text: string) => string]>([
  ['line ends of Windows', (text) => text.replaceAll('\n', '\r\n')],
  ['blanks around each line', (text) => text.replace(/^.+$/gm, '  $& ')],
  ['a wrapped comment', (text) => text.replace(' removed by', '\n# removed by')],
  ['other quotes', (text) => text.replace(/['`]/g, '"')],
  ['no comments', (text) => text.replace(/^#.*\n/gm, '')],
  ['no first mark', (text) => text.replace(/^# BEGIN.*\n/m, '')],
  ['sorted lines', (text) => `${text.trim().split('\n').sort().join('\n')}\n`],
  ['no comments, and export', (text) => text.replace(/^#.*\n/gm, '').replace(/^FLANNEL/gm, 'export $&')],
  ['a copy of the block', (text) => text + text.slice('A=1\n'.length)],
])('the password goes from a file with %s, and the line of the operator stays', async (_, edit) => {
  const { path, undo } = editedAfterSetup(edit)
  await undo()
  expect(readFileSync(path, 'utf8')).not.toMatch(/hunter2|ETCD/)
  expect(readFileSync(path, 'utf8')).toContain('A=1')
  expect(statSync(path).mode & 0o777).toBe(0o644)
})

test.each([
  "#FLANNELETTE_ETCD_PASSWORD='hunter2'",
  'AWS_SECRET_ACCESS_KEY=hunter2',
  'FLANNELETTE_OPTS="--etcd-password hunter2"',
])('a file that keeps the line %s stays closed to other users', async (line) => {
  const { path, undo, warnings } = editedAfterSetup((text) => `${text}${line}\n`)
  await undo()
  expect(readFileSync(path, 'utf8')).toBe(`A=1\n${line}\n`)
  expect(statSync(path).mode & 0o777).toBe(0o600)
  expect(warnings).toEqual([expect.stringContaining('keeps the mode 0600')])
})

test('a repeated command that fails leaves the options of the store, also without their marks', async () => {
  const { path, record } = editedAfterSetup((text) => text.replace(/^#.*\n/gm, ''))
  const edited = readFileSync(path, 'utf8')
  record.commit()
  putBlock(record, path, 'B=2\n')
  await record.undo('new', async (change) => void (change.kind === 'block' && restoreBlock(change)))
  expect(readFileSync(path, 'utf8')).toBe(edited)
})

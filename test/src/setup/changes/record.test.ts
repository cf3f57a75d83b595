// The record of changes: what a failed command undoes, what `leave` undoes later, and records that cannot be used.
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { type HostChange, SetupRecord } from '../../../../src/setup/changes/record.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const KIND = { role: 'joined', manager: 'systemd' } as const
const file = (target: string, text: string): HostChange => ({ kind: 'file', target, previous: { text, mode: 0o644 } })

function stored(...changes: HostChange[]): string {
  const path = `${temporaryDirectory()}/etc/setup.json`
  const record = new SetupRecord(KIND, path)
  for (const change of changes) record.add(change)
  return path
}

async function undone(record: SetupRecord, which: 'new' | 'all'): Promise<HostChange[]> {
  const changes: HostChange[] = []
  await record.undo(which, async (change) => void changes.push(change))
  return changes
}

test('a later process undoes the changes in reverse, and the record goes with its directory', async () => {
  const path = stored(file('a', '1'), file('b', '2'))
  expect(statSync(path).mode & 0o777).toBe(0o600)
  expect(await undone(SetupRecord.read(path)!, 'all')).toEqual([file('b', '2'), file('a', '1')])
  expect(existsSync(dirname(path))).toBe(false)
  expect(SetupRecord.read(path)).toBeNull()
})

test("the temporary file of a killed command goes with the record, and the operator's files stay", async () => {
  const path = stored(file('a', '1'))
  for (const name of ['.281-730dc917b32f8772.tmp', 'notes.tmp']) writeFileSync(`${dirname(path)}/${name}`, 'key')
  await undone(SetupRecord.read(path)!, 'all')
  expect(readdirSync(dirname(path))).toEqual(['notes.tmp'])
})

test('a repeated command that fails undoes only its own changes', async () => {
  const path = stored(file('a', '1'))
  const record = SetupRecord.read(path)!
  record.add(file('a', '2'))
  expect(await undone(record, 'new')).toEqual([file('a', '2')])
  expect(await undone(SetupRecord.read(path)!, 'all')).toEqual([file('a', '1')])
})

test('after a repeated command the record has the first state of each target', async () => {
  const path = stored(file('a', '1'))
  const record = SetupRecord.read(path)!
  record.add(file('a', '2'))
  record.add(file('b', '3'))
  record.commit()
  expect(await undone(SetupRecord.read(path)!, 'all')).toEqual([file('b', '3'), file('a', '1')])
})

test('a change that cannot be undone stays, with those before it', async () => {
  const path = stored(file('a', '1'), file('b', '2'), file('c', '3'))
  const failAtB = async ({ target }: HostChange) => (target === 'b' ? Promise.reject(new Error('busy')) : undefined)
  await expect(SetupRecord.read(path)!.undo('all', failAtB)).rejects.toThrow('busy')
  expect(await undone(SetupRecord.read(path)!, 'all')).toEqual([file('b', '2'), file('a', '1')])
})

test.each([
  ['{"version": 2}', 'has version 2'],
  ['{"version": 1, "role": "joi', 'is damaged'],
  [JSON.stringify({ version: 1, ...KIND, changes: [{ kind: 'other', target: 'a' }] }), 'is damaged'],
  [JSON.stringify({ version: 1, ...KIND, changes: [{ kind: 'file', target: 'a' }] }), 'is damaged'],
])('the record %s is refused', (text, message) => {
  const path = stored(file('a', '1'))
  writeFileSync(path, text)
  expect(() => SetupRecord.read(path)).toThrow(message)
})

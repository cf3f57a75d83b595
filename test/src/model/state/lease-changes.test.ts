// The changes that version 0.8.0 has left beside a large leases.json.
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { StateDirectory, toWritten } from '../../../../src/model/state/state-directory.ts'
import { numberedLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const BEFORE = [1, 3, 4].map((number) => numberedLease(number))
const AFTER = [1, 2, 3].map((number) => numberedLease(number))

async function withChanges() {
  const directory = temporaryDirectory()
  const state = new StateDirectory(directory, silentLog)
  const base = `${directory}/leases.json`
  const changes = `${directory}/lease-changes.json`
  await state.writeLeases(BEFORE)
  const Base = createHash('sha256').update(readFileSync(base)).digest('hex')
  writeFileSync(changes, JSON.stringify({ Version: 1, Base, Removed: [2], Added: [toWritten(AFTER[1]!)] }))
  return { state, base, changes }
}

test('the changes are applied, and the next write removes their file', async () => {
  const { state, changes } = await withChanges()
  expect(state.readLeases()).toEqual(AFTER)
  await state.writeLeases(BEFORE)
  expect(existsSync(changes)).toBe(false)
  expect(state.readLeases()).toEqual(BEFORE)
})

test('changes are ignored if they are damaged or newer, or if an earlier release has replaced their base', async () => {
  const { state, base, changes } = await withChanges()
  const text = readFileSync(changes, 'utf8')
  for (const unusable of [text.slice(0, 50), text.replace('"Version":1', '"Version":2')]) {
    writeFileSync(changes, unusable)
    expect(state.readLeases()).toEqual(BEFORE)
  }
  writeFileSync(changes, text)
  writeFileSync(base, JSON.stringify({ Version: 1, Leases: BEFORE.slice(1).map(toWritten) }))
  expect(state.readLeases()).toEqual(BEFORE.slice(1))
})

// File locks whose holder removes or replaces the file.
import { openSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { openOwnFile } from '../../../src/base/own-file.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

vi.mock('../../../src/base/own-file.ts', { spy: true })

test('a waiting process locks a new file if the old one was removed', async () => {
  const path = `${temporaryDirectory()}/lock`
  const first = await holdFileLock(path, 0)
  const waiting = holdFileLock(path, 10_000)
  rmSync(path)
  first!()
  const second = await waiting
  expect(second).not.toBeNull()
  expect(await holdFileLock(path, 0)).toBeNull()
  second!()
  expect(await holdFileLock(path, 0)).not.toBeNull()
})

test('a waiting process keeps waiting if the file was replaced and locked again', async () => {
  const path = `${temporaryDirectory()}/lock`
  const first = await holdFileLock(path, 0)
  const waiting = holdFileLock(path, 100)
  rmSync(path)
  writeFileSync(path, '')
  const other = await holdFileLock(path, 0)
  first!()
  expect(await waiting).toBeNull()
  other!()
})

test('other users cannot open a lock file, and so cannot take the lock', async () => {
  const path = `${temporaryDirectory()}/lock`
  const release = await holdFileLock(path, 0)
  release!()
  expect(statSync(path).mode & 0o077).toBe(0)
})

test('a failure of flock is not taken for another holder', async () => {
  const O_PATH = 0o10000000 // flock(2) refuses such a descriptor
  const directory = temporaryDirectory()
  vi.mocked(openOwnFile).mockReturnValueOnce(openSync(directory, O_PATH))
  await expect(holdFileLock(`${directory}/lock`, 0)).rejects.toThrow(`${directory}/lock cannot be locked (EBADF)`)
})

// Other kinds of files at our paths are not opened, replaced or removed.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { writeFileAtomically } from '../../../src/base/atomic-file.ts'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { kindAt, readOwnFile, removeOwnFile, writeOwnFile } from '../../../src/base/own-file.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test.each<[string, (path: string) => void]>([
  ['FIFO', (path) => execFileSync('mkfifo', [path])],
  ['directory', (path) => mkdirSync(path)],
  ['symbolic link', (path) => symlinkSync('target', path)],
  ['symbolic link', (path) => symlinkSync('none', path)],
])('a %s is refused by name, and stays', async (kind, plant) => {
  const directory = temporaryDirectory()
  const path = `${directory}/file`
  writeFileSync(`${directory}/target`, 'theirs')
  plant(path)
  const refusal = `${path} is a ${kind}, not a regular file`
  expect(() => readOwnFile(path)).toThrow(refusal)
  expect(() => writeOwnFile(path, 'x', 'overwrite')).toThrow(refusal)
  expect(() => writeFileAtomically(path, 'x', { mode: 0o600, durable: false })).toThrow(refusal)
  await expect(holdFileLock(path, 0)).rejects.toMatchObject({ code: 'file-foreign' })
  removeOwnFile(path)
  expect([kindAt(path), readFileSync(`${directory}/target`, 'utf8')]).toEqual([kind, 'theirs'])
})

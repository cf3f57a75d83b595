// Other kinds of files at our paths are not opened, replaced or removed.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { writeFileAtomically } from '../../../src/base/atomic-file.ts'
import { holdFileLock } from '../../../src/base/file-lock.ts'
import { fileProblem, kindAt, readOwnFile, removeOwnFile, writeOwnFile } from '../../../src/base/own-file.ts'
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

test('a system error is told in words, with its code', async () => {
  const directory = temporaryDirectory()
  expect(await readFile(`${directory}/none`).catch(fileProblem)).toBe('no such file or directory (ENOENT)')
  expect(await mkdir(directory).catch(fileProblem)).toBe(
    `cannot create the directory ${directory}: file already exists (EEXIST)`,
  )
  expect(fileProblem(new Error('another problem'))).toBe('another problem')
})

// Directories with their parents, also where none can be made.
import { existsSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isDirectory, makeDirectory, removeEmptyDirectory } from '../../../src/base/directories.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

test('a directory is made with its parents, and may be there already', () => {
  const path = `${temporaryDirectory()}/a/b/c`
  makeDirectory(path)
  makeDirectory(path)
  expect(statSync(path).isDirectory()).toBe(true)
})

test.each(['/proc/flannelette', '/proc/flannelette/deeper'])('%s, which cannot be created, is an error', (path) => {
  expect(() => makeDirectory(path)).toThrow(/ENOENT/)
})

test('a file in place of a directory is an error', () => {
  const file = `${temporaryDirectory()}/file`
  writeFileSync(file, '')
  expect(() => makeDirectory(file)).toThrow(/EEXIST/)
  expect(() => makeDirectory(`${file}/below`)).toThrow(/ENOTDIR|EEXIST/)
})

test('a path through a file, a link loop or a dangling link is not a directory', () => {
  const path = temporaryDirectory()
  writeFileSync(`${path}/file`, '')
  symlinkSync('circle', `${path}/circle`)
  symlinkSync('nothing', `${path}/link`)
  const below = ['file', 'file/below', 'circle', 'circle/below', 'link', 'link/below', '.']
  expect(below.filter((name) => isDirectory(`${path}/${name}`))).toEqual(['.'])
})

test('only an empty directory is removed; a missing one counts as removed', () => {
  const path = `${temporaryDirectory()}/a`
  makeDirectory(`${path}/b`)
  writeFileSync(`${path}/b/file`, '')
  expect([removeEmptyDirectory(`${path}/b`), removeEmptyDirectory(path)]).toEqual([false, false])
  expect(() => removeEmptyDirectory(`${path}/b/file`)).toThrow(/ENOTDIR/)
  makeDirectory(`${path}/c`)
  expect([removeEmptyDirectory(`${path}/c`), removeEmptyDirectory(`${path}/c`)]).toEqual([true, true])
  expect(existsSync(`${path}/b/file`)).toBe(true)
})

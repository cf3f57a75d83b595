// Labs and daemons remove the directories that they share once these are empty, while another one starts.
import { existsSync, mkdirSync, rmdirSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { makeDirectory } from '../../../src/base/directories.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

vi.mock('node:fs', { spy: true })

test('a directory is created although another process removes its empty parent at that moment', async () => {
  const real = await vi.importActual<typeof import('node:fs')>('node:fs')
  const parent = `${temporaryDirectory()}/labs`
  real.mkdirSync(parent)
  vi.mocked(mkdirSync).mockImplementationOnce((path, options) => {
    rmdirSync(parent)
    return real.mkdirSync(path, options)
  })
  makeDirectory(`${parent}/one`)
  expect(existsSync(`${parent}/one`)).toBe(true)
})

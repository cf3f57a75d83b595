// The owner of the files that etcd must read.
import { chownSync, mkdirSync, renameSync, statSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

vi.mock('node:fs', async (original) => ({ ...(await original<object>()), renameSync: vi.fn() }))

const NOBODY = 65_534

test('a file of the member has its owner before it gets its name', { tags: ['root'] }, () => {
  const { member, config } = storePaths(temporaryDirectory())
  mkdirSync(member)
  chownSync(member, NOBODY, NOBODY)
  writePrivateFile(config, 'text')
  const [temporary] = vi.mocked(renameSync).mock.lastCall!
  expect(statSync(temporary)).toMatchObject({ uid: NOBODY, gid: NOBODY })
})

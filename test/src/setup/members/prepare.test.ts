// What `init` says about the programs and the files that its store needs.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { readStoreRecord, storePaths } from '../../../../src/setup/etcd/layout.ts'
import { findEtcd, prepareStore } from '../../../../src/setup/members/prepare.ts'
import { remedyWithCommands } from '../../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

test('the store needs no program but etcd', () => {
  const { PATH } = process.env
  onTestFinished(() => void Object.assign(process.env, { PATH }))
  const directory = temporaryDirectory()
  process.env.PATH = directory
  const installing = (packages: string) =>
    expect.objectContaining({ remedy: remedyWithCommands(`apt-get install ${packages}`) })
  expect(findEtcd).toThrow(installing('etcd-server'))
  writeFileSync(`${directory}/etcd`, '')
  expect(findEtcd()).toBe(`${directory}/etcd`)
})

test('the data of a further member are not replaced', async () => {
  const directory = temporaryDirectory()
  mkdirSync(`${storePaths(directory).data}/member/wal`, { recursive: true })
  const plan = { directory, etcd: 'false', addresses: ['192.0.2.1'], port: 1, clock: new VirtualClock() }
  await expect(prepareStore(plan)).rejects.toThrow(/wal exists without .*store.json$/)
})

test.each([
  ['{"version": 3}', /has format version 3, but this flannelette reads version 2/],
  ['{"version": 2}', /store.json is damaged$/],
  ['{"version": 1, "address": "192.0.2.1", "port": 2479, "rootPassword": "hidden"}', /store.json is damaged$/],
  ['{"version": 1, "rootPassword": "hidden"', /store.json is damaged$/],
])('the record %s is refused', (text, message) => {
  const directory = temporaryDirectory()
  writeFileSync(storePaths(directory).record, text)
  expect(() => readStoreRecord(directory)).toThrow(message)
})

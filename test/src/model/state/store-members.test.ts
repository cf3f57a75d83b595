// The members of the store in a node's state directory.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { systemClock } from '../../../../src/base/clock.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { openEtcdStore } from '../../../../src/daemon/store/etcd/etcd-store.ts'
import { KnownMembers, parseMemberEntry } from '../../../../src/model/state/store-members.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const url = (host: string): string => `https://${host}:2479`

test('a name comes first, then the members, and last an address that is no member any more', () => {
  const directory = temporaryDirectory()
  new KnownMembers(directory).write({ members: [url('192.0.2.2'), url('192.0.2.3')] })
  const endpoints = new KnownMembers(directory).endpoints([url('192.0.2.1'), url('first.example')])
  expect(endpoints).toEqual(['first.example', '192.0.2.2', '192.0.2.3', '192.0.2.1'].map(url))
})

test('state that names the previous address of the store still belongs to it', async () => {
  const known = new KnownMembers(temporaryDirectory())
  const locationsAt = async (host: string) => {
    const files = { keyFile: null, certFile: null, caFile: null }
    const etcd = { endpoints: [url(host)], prefix: '/net', ...files, username: null, password: null }
    const store = openEtcdStore(etcd, { clock: systemClock(), log: silentLog, random: Math.random }, known)
    await store.close()
    return store.locations
  }
  const [before] = await locationsAt('192.0.2.1')
  known.replaceEndpoints([url('192.0.2.1')], [url('192.0.2.9')])
  known.write({ members: [url('192.0.2.9')] })
  expect(await locationsAt('192.0.2.9')).toContain(before)
})

test.each(['{', '{"Version":2,"Members":["https://192.0.2.2:2479"]}', '{"Version":1,"Members":["http://a:1",7]}'])(
  'the file %s leaves the configured endpoints',
  (text) => {
    const directory = temporaryDirectory()
    writeFileSync(`${directory}/store-members.json`, text)
    expect(new KnownMembers(directory).endpoints([url('192.0.2.1')])).toEqual([url('192.0.2.1')])
  },
)

test.each(['http://192.0.2.2:2479', 'https://a:1,https://b:2', 'https://user@a:1', 'https://a'])(
  'a member with the URL %s is left out',
  (text) => {
    expect(parseMemberEntry(JSON.stringify({ version: 1, url: text }))).toBeNull()
  },
)

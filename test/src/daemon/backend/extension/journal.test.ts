// The peers of an extension across runs of the daemon, also after a crash, with a full disk and with invalid lines.
import { appendFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ExtensionJournal, JOURNAL_FILE } from '../../../../../src/daemon/backend/extension/journal.ts'
import { ipv6Lease, peerLease, withSubnets } from '../../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const lease = (n: number) => peerLease(`10.5.${n}.0/24`, `192.0.2.${n}`, '02:00:00:00:00:02')
const DUAL = withSubnets(lease(9), '10.5.9.0/24', 'fd00:5:0:9::/64')

/** The journal as a run reads it. */
function run(directory = temporaryDirectory()) {
  const log = new RecordingLog()
  const journal = new ExtensionJournal(directory, log)
  const path = join(directory, JOURNAL_FILE)
  return { directory, path, log, journal, peers: journal.read() }
}

test('a first run reads no peers, logs nothing and writes no file', () => {
  const { directory, peers, log } = run()
  expect([peers.size, log.lines, readdirSync(directory)]).toEqual([0, [], []])
})

test('peers that were added and not removed are read at the next start, unchanged', () => {
  const { directory, journal } = run()
  for (const peer of [lease(2), lease(3), DUAL, ipv6Lease(4)]) journal.add(peer)
  journal.remove('10.5.3.0/24')
  const again = run(directory)
  expect([...again.peers.values()]).toEqual([lease(2), DUAL, ipv6Lease(4)].map((peer) => ({ ...peer, revision: 0 })))
  expect(again.log.lines).toEqual([])
  expect([...run(directory).peers.keys()]).toEqual([...again.peers.keys()])
})

test('another attempt and a renewal write nothing; a changed peer does', () => {
  const { path, journal } = run()
  journal.add(lease(2))
  const before = readFileSync(path, 'utf8')
  journal.add({ ...lease(2), revision: 99, expiresAtMs: 1 })
  journal.remove('10.5.77.0/24')
  expect(readFileSync(path, 'utf8')).toBe(before)
  journal.add(peerLease('10.5.2.0/24', '192.0.2.22', '02:00:00:00:00:02'))
  expect([...run(join(path, '..')).peers.values()]).toMatchObject([{ attributes: { publicIp: 0xc0000216 } }])
})

test('an incomplete line, as of a full disk, does not affect the lines around it', () => {
  const { directory, path, journal } = run()
  journal.add(lease(2))
  appendFileSync(path, '\n{"Told":{"Key":"10.5.3.0-2')
  journal.add(lease(4))
  const again = run(directory)
  expect([...again.peers.keys()]).toEqual(['10.5.2.0/24', '10.5.4.0/24'])
  expect(again.log.of('state-unreadable').map(({ message }) => message)).toEqual([
    `ignored 1 unreadable line of ${path}`,
  ])
  expect(run(directory).log.lines).toEqual([])
})

test.each([
  ['another program’s file', 'PK\u0003\u0004\nhello\n[]\nnull\n7\n"x"\n{}\n'],
  ['an invalid key', '{"Told":{"Key":"10.5.2.0","Content":"{}"}}\n'],
  ['content that is not a lease', '{"Told":{"Key":"10.5.2.0-24","Content":"rubbish"}}\n'],
  ['a peer without content', '{"Told":null}\n{"Gone":5}\n'],
])('%s is ignored with one warning, and later peers are recorded', (_, content) => {
  const directory = temporaryDirectory()
  writeFileSync(join(directory, JOURNAL_FILE), content)
  const { peers, log, journal } = run(directory)
  expect([peers.size, log.of('state-unreadable').length]).toEqual([0, 1])
  journal.add(lease(2))
  expect([...run(directory).peers.keys()]).toEqual(['10.5.2.0/24'])
})

test('a file that can be neither read nor written is a warning and no failure', () => {
  const directory = temporaryDirectory()
  mkdirSync(join(directory, JOURNAL_FILE))
  const { peers, journal, log } = run(directory)
  journal.add(lease(2))
  expect([peers.size, log.lines.map(({ event }) => event)]).toEqual([0, ['state-unreadable', 'state-unwritable']])
})

test('the file does not grow with each peer that joins and leaves', () => {
  const { directory, path, journal } = run()
  journal.add(lease(2))
  for (let round = 0; round < 1500; round++) {
    journal.add(lease(3))
    journal.remove('10.5.3.0/24')
  }
  expect(readFileSync(path, 'utf8').split('\n').filter(Boolean).length).toBeLessThan(1100)
  expect([...run(directory).peers.keys()]).toEqual(['10.5.2.0/24'])
})

test('a journal of a newer version is named and left untouched', () => {
  const { directory, path } = run()
  const newer = '{"Version":2}\n{"Added":"10.5.2.0/24"}\n'
  writeFileSync(path, newer)
  const { journal, peers, log } = run(directory)
  journal.add(lease(2))
  journal.remove('10.5.2.0/24')
  expect([peers.size, readFileSync(path, 'utf8')]).toEqual([0, newer])
  expect(log.lines).toMatchObject([{ event: 'state-newer', message: expect.stringContaining('has version 2') }])
})

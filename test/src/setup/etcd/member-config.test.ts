// The configuration of a member. test/netns/store/own-store.slow.test.ts tries it with etcd.
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { readMemberPort, storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import {
  firstStartConfig,
  memberConfig,
  readLocalUrl,
  readMemberConfig,
  ungatedConfig,
} from '../../../../src/setup/etcd/member-config.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('the first start, which has no authentication yet, listens on loopback only', () => {
  const member = { directory: '/store', address: '192.0.2.1', port: 2479 }
  expect(parse(firstStartConfig(member, '/store/new', 'token'))).toMatchObject({
    'listen-client-urls': 'https://127.0.0.1:2479',
    'listen-peer-urls': 'https://127.0.0.1:2480',
  })
})

test('etcd serves only its own host, and there only the certificates of members', () => {
  const member = { directory: '/store', address: '192.0.2.1', port: 2479 }
  expect(parse(memberConfig(member))).toMatchObject({
    'listen-client-urls': 'https://127.0.0.1:2481',
    'advertise-client-urls': 'https://192.0.2.1:2479',
    'client-transport-security': { 'trusted-ca-file': '/store/member/ca.pem' },
  })
})

test.each([
  ['behind a gate', memberConfig, 'https://127.0.0.1:2481'],
  ['without a gate', ungatedConfig, null],
])('the file of a member %s is read back', (_, write, localUrl) => {
  const member = { directory: temporaryDirectory(), address: '192.0.2.1', port: 2479, others: [] }
  writePrivateFile(storePaths(member.directory).config, write(member))
  expect(readMemberConfig(member.directory)).toEqual(member)
  expect(readMemberPort(member.directory)).toBe(2479)
  expect(readLocalUrl(member.directory)).toBe(localUrl)
})

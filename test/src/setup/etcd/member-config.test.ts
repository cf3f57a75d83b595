// The configuration of a member. test/netns/store/own-store.slow.test.ts tries it with etcd.
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { storePaths, writePrivateFile } from '../../../../src/setup/etcd/layout.ts'
import { checksRevocations, firstStartConfig, memberConfig } from '../../../../src/setup/etcd/member-config.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('the first start, which has no authentication yet, listens on loopback only', () => {
  const member = { directory: '/store', address: '192.0.2.1', port: 2479 }
  expect(parse(firstStartConfig(member, '/store/new', 'token'))).toMatchObject({
    'listen-client-urls': 'https://127.0.0.1:2479',
    'listen-peer-urls': 'https://127.0.0.1:2480',
  })
})

test('a member reads the revoked certificates, and a file without that setting is noticed', () => {
  const directory = temporaryDirectory()
  const { config, revokedClients } = storePaths(directory)
  const text = memberConfig({ directory, address: '192.0.2.1', port: 2479 })
  expect(parse(text).ClientTLSInfo).toEqual({ CRLFile: revokedClients })
  writePrivateFile(config, text)
  expect(checksRevocations(directory)).toBe(true)
  writePrivateFile(config, text.replace(/^ClientTLSInfo.*\n/m, ''))
  expect(checksRevocations(directory)).toBe(false)
})

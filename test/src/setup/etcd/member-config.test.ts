// The configuration of etcd before it has users. test/netns/store/own-store.test.ts tries that of a member in service.
import { expect, test } from 'vitest'
import { parse } from 'yaml'
import { firstStartConfig } from '../../../../src/setup/etcd/member-config.ts'

test('the first start, which has no authentication yet, listens on loopback only', () => {
  const member = { directory: '/store', address: '192.0.2.1', port: 2479 }
  expect(parse(firstStartConfig(member, '/store/new', 'token'))).toMatchObject({
    'listen-client-urls': 'https://127.0.0.1:2479',
    'listen-peer-urls': 'https://127.0.0.1:2480',
  })
})

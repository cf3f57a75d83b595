// The flags that say where etcd is.
import { describe, expect, test } from 'vitest'
import { remedyText } from '../../../src/base/remedy.ts'
import { cleanPrefix, etcdctlCommand, etcdOptions, parseEndpoints } from '../../../src/config/etcd-options.ts'
import { DEFAULT_ETCD_ENDPOINTS } from '../../../src/config/flag-table.ts'
import { flagValues, refusalOf } from '../../support/commands/operator-input.ts'

const optionsOf = (flags: Readonly<Record<string, string>>) => etcdOptions(flagValues(flags))

describe('endpoints', () => {
  test.each([
    [DEFAULT_ETCD_ENDPOINTS, ['http://127.0.0.1:4001', 'http://127.0.0.1:2379']],
    [' https://a.example:2379 ,, https://b.example:2379/', ['https://a.example:2379', 'https://b.example:2379']],
    ['10.0.0.1:2379', ['http://10.0.0.1:2379']],
    ['http://[fd00::1]:2379', ['http://[fd00::1]:2379']],
    ['http://[fd00::1]:2379/,[fd00:0:0::2]:2379', ['http://[fd00::1]:2379', 'http://[fd00::2]:2379']],
    ['HTTPS://A.example:02379//', ['https://a.example:2379']],
    ['http://a:80,https://a:443', ['http://a:80', 'https://a:443']],
    ['http://a:1,http://a:1', ['http://a:1']],
  ])('%s', (text, endpoints) => {
    expect(parseEndpoints(text)).toEqual(endpoints)
  })

  const FORM = 'http://HOST:PORT or https://HOST:PORT'
  test.each<[string, string, string]>([
    ['foo', 'has no port', 'http://foo:2379'],
    ['http://foo', 'has no port', 'http://foo:2379'],
    ['https://foo/', 'has no port', 'https://foo:2379'],
    ['http://foo:', 'has no port', 'http://foo:2379'],
    ['10.0.0.1', 'has no port', 'http://10.0.0.1:2379'],
    ['[fd00::1]', 'has no port', 'http://[fd00::1]:2379'],
    ['http://a:99999', 'has no port from 1 to 65535', 'http://a:2379'],
    ['http://a:0', 'has no port from 1 to 65535', 'http://a:2379'],
    ['a:etcd', 'has no port from 1 to 65535', 'http://a:2379'],
    ['fd00::1', 'is not an endpoint', 'http://[ADDRESS]:PORT'],
    ['https://fd00::1:2379', 'is not an endpoint', 'https://[ADDRESS]:PORT'],
    ['http://a:1/v3', 'has more than host and port', 'http://a:1. To set the key prefix, use --etcd-prefix'],
    ['http://a:1?x=1', 'has more than host and port', 'http://a:1. To set the key prefix, use --etcd-prefix'],
    ['http//a:1', 'has more than host and port', FORM],
    ['http://a:1 http://b:1', 'contains a space', 'commas'],
    ['ftp://a:1', 'is not an endpoint', FORM],
    ['unix:///run/etcd', 'is not an endpoint', FORM],
    ['http://', 'contains no host', FORM],
    [':2379', 'contains no host', FORM],
    ['http://010.0.0.1:2379', 'contains no host', FORM],
    ['http://10.1:2379', 'contains no host', FORM],
    ['http://[10.0.0.1]:2379', 'contains no host', FORM],
    ['http://a<b:1', 'contains no host', FORM],
  ])('%s is refused with what to write, also among good ones', (text, fault, advice) => {
    for (const list of [text, `http://good:1,${text}`, `${text}, http://good:1`]) {
      const { message, remedy } = refusalOf(() => parseEndpoints(list, 'FLANNELD_ETCD_ENDPOINTS'))
      expect(message).toBe(`FLANNELD_ETCD_ENDPOINTS: ${text} ${fault}`)
      expect(remedyText(remedy)).toContain(advice)
    }
  })

  test.each(['', ' , '])('%j contains no server', (text) => {
    expect(refusalOf(() => parseEndpoints(text)).oneLine).toMatch(
      /^--etcd-endpoints contains no server.* for example http:/,
    )
  })

  test.each(['http://root:planted@a:1', 'root:pl/planted@a:1', 'http://b:1,http://root:planted,planted@a:1'])(
    'a password in one is refused and not repeated: %s',
    (text) => {
      const { oneLine } = refusalOf(() => parseEndpoints(text))
      expect(oneLine).not.toContain('planted')
      expect(oneLine).toMatch(/…@a:1 contains a user.* --etcd-username and --etcd-password/)
    },
  )
})

test.each([
  ['/coreos.com/network', '/coreos.com/network'],
  ['coreos.com//network/', 'coreos.com/network'],
  ['/', '/'],
  ['', ''],
])('prefix %j becomes %j', (text, prefix) => {
  expect(cleanPrefix(text)).toBe(prefix)
})

test('key and certificate come together or not at all; empty flags count as absent', () => {
  expect(optionsOf({ 'etcd-keyfile': '', 'etcd-username': '' })).toMatchObject({ keyFile: null, username: null })
  expect(optionsOf({ 'etcd-keyfile': 'k', 'etcd-certfile': 'c' })).toMatchObject({ keyFile: 'k', certFile: 'c' })
  expect(() => optionsOf({ 'etcd-keyfile': 'k' })).toThrow(/--etcd-keyfile is set without --etcd-certfile/)
  expect(() => optionsOf({ 'etcd-certfile': 'c' })).toThrow(/--etcd-certfile is set without --etcd-keyfile/)
})

test.each([
  [{}, 'http'],
  [{ 'etcd-cafile': 'ca' }, 'https'],
  [{ 'etcd-keyfile': 'k', 'etcd-certfile': 'c' }, 'https'],
])('an endpoint without a scheme, with %j, uses %s, as etcd’s own client does', (files, scheme) => {
  const { endpoints } = optionsOf({ 'etcd-endpoints': 'a:1,http://b:2,https://c:3', 'etcd-prefix': '', ...files })
  expect(endpoints).toEqual([`${scheme}://a:1`, 'http://b:2', 'https://c:3'])
})

test('the etcdctl of remedies has endpoints, TLS files and user, and no password', () => {
  const flags = { 'etcd-endpoints': '[::1]:2379', 'etcd-cafile': '/ca', 'etcd-username': 'u', 'etcd-password': 'p' }
  expect(etcdctlCommand(optionsOf(flags)).line).toBe("etcdctl --endpoints 'https://[::1]:2379' --cacert /ca --user u")
})

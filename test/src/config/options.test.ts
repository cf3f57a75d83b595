// Decodes flags to options: values that need more than a list of choices.
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import { parseIpv6Prefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { DRIVERS, FLAGS } from '../../../src/config/flag-table.ts'
import { runOptions } from '../../../src/config/options.ts'
import { type Flags, flagValues, refusalOf } from '../../support/commands/operator-input.ts'
import { ip6 } from '../../support/engine/packets.ts'

const optionsOf = (flags: Flags) => runOptions(flagValues(flags))
const usage = expect.objectContaining({ code: 'usage', exitCode: 2 })

test.each([
  ['public-ip', '192.0.2.1', { publicIp: parseIpv4('192.0.2.1') }],
  ['subnet-lease-renew-margin', '1', { renewMarginMinutes: 1 }],
  ['subnet-lease-renew-margin', '60', { renewMarginMinutes: 60 }],
  ['subnet-lease-renew-margin', '1439', { renewMarginMinutes: 1439 }],
  ['etcd-endpoints', 'https://a:2379, https://b:2379,', { etcd: { endpoints: ['https://a:2379', 'https://b:2379'] } }],
  ['http-allow-host', 'Node1.example.org.', { httpAllowHosts: ['node1.example.org'] }],
  ['peer-keepalive', '0', { probesSilentPeers: false }],
  ['peer-keepalive', '2m', { peerKeepaliveSeconds: 120, probesSilentPeers: false, tunnelFlags: ['--peer-keepalive'] }],
  ['healthz-ip', '::1', { healthzIp: '::1' }],
  ['web-listen', ':9402', { webListen: { host: '127.0.0.1', port: 9402 } }],
  ['metrics-address', ':9401', { metricsAddress: { host: '127.0.0.1', port: 9401 } }],
  ['metrics-address', '[::1]:9401', { metricsAddress: { host: '::1', port: 9401 } }],
  ['metrics-address', '0.0.0.0:80', { metricsAddress: { host: '0.0.0.0', port: 80 } }],
])('--%s accepts %j', (flag, text, options) => {
  expect(optionsOf({ [flag]: text })).toMatchObject(options)
})

const MALFORMED = ['192.0.2', '192.0.2.256', '192.0.02.1', 'host']
const NOT_UNICAST = ['0.0.0.0', '0.1.2.3', '127.0.0.1', '224.0.0.1', '255.255.255.255']

describe.each([
  ['public-ip', [...MALFORMED, ...NOT_UNICAST]],
  ['iface-can-reach', [...MALFORMED, ...NOT_UNICAST]],
  ['public-ipv6', ['::', '::1', 'fe80::1', 'ff02::1', '::ffff:192.0.2.1', '192.0.2.1', 'fd00::1%eth0', 'host']],
  ['subnet-lease-renew-margin', ['0', '1440', '-1', '1.5', 'x', '']],
  ['http-allow-host', ['node1:9401', 'http://node1', '*']],
  ['web-listen', ['9402', 'localhost:9402']],
  ['healthz-ip', ['localhost']],
  ['metrics-address', ['9401', ':0', ':65536', 'localhost:9401', '::1:9401']],
])('--%s', (flag, texts) => {
  test.each(texts)('refuses %j', (text) => expect(() => optionsOf({ [flag]: text })).toThrow(usage))
})

test('addresses of IPv6 are taken where one is asked for, or any', () => {
  const { publicIpv6, ifaceCanReach } = optionsOf({ 'public-ipv6': '2001:db8::1', 'iface-can-reach': '2001:db8::2' })
  expect([publicIpv6, ifaceCanReach]).toEqual([ip6('2001:db8::1'), ip6('2001:db8::2')])
  expect(() => optionsOf({ 'public-ip': '2001:db8::1' })).toThrow(/not the IPv4 address of a host/)
})

describe('a pattern for interfaces', () => {
  test('is what Go and JavaScript both understand, with (?i) in front', () => {
    const [pattern] = optionsOf({ 'iface-regex': '(?i)^ETH[0-9]+$' }).ifaceRegexes
    expect(['eth0', 'ETH12', 'xeth0'].map((name) => pattern!.test(name))).toEqual([true, true, false])
  })

  test('that is invalid is refused at once', () => {
    expect(() => optionsOf({ 'iface-regex': 'eth[' })).toThrow(/--iface-regex eth\[ is not a valid regular expression/)
  })
})

test.each([
  [{ FLANNELD_ETCD_ENDPOINTS: 'htps://a:1' }, /^FLANNELD_ETCD_ENDPOINTS: htps:\/\/a:1 is not an endpoint/],
  [{ FLANNELD_ETCD_ENDPOINTS: ' , ' }, /^FLANNELD_ETCD_ENDPOINTS contains no server/],
  [{ FLANNELETTE_ETCD_KEYFILE: 'a.key' }, /^FLANNELETTE_ETCD_KEYFILE is set without --etcd-certfile/],
])('an error about etcd names the variable that it came from: %j', (environment, words) => {
  expect(refusalOf(() => runOptions(flagValues({}, environment))).message).toMatch(words)
})

test.each(DRIVERS)('--warm-up applies to the offload driver, and causes a notice otherwise: %s', (driver) => {
  const { userspace, notices } = optionsOf({ driver, 'warm-up': 'true' })
  const applies = driver === 'offload'
  expect(userspace).toMatchObject({ warmUp: applies })
  expect(notices).toHaveLength(applies ? 0 : 1)
})

test.each(DRIVERS)('one worker suits the %s driver; several workers and DF need offload or plain', (driver) => {
  expect(optionsOf({ driver, workers: '1' }).userspace.workers).toBe(1)
  if (driver === 'dgram' || driver === 'raw') {
    expect(refusalOf(() => optionsOf({ driver, workers: '2' })).message).toContain(driver)
    expect(refusalOf(() => optionsOf({ driver, 'outer-df': 'set' })).message).toContain(driver)
  } else {
    const { userspace } = optionsOf({ driver, workers: '2', 'outer-df': 'set' })
    expect(userspace).toMatchObject({ workers: 2, outerDf: 'set' })
  }
})

test.each(DRIVERS)('real-time priority, polling and --workers auto need offload or plain: %s', (driver) => {
  const applies = driver === 'offload' || driver === 'plain'
  const realtime = optionsOf({ driver, 'worker-priority': 'realtime' })
  const polling = optionsOf({ driver, 'busy-poll': '200' })
  expect([realtime.userspace.realtime, polling.userspace.busyPollUs]).toEqual(applies ? [true, 200] : [false, 0])
  expect([...realtime.notices, ...polling.notices]).toHaveLength(applies ? 0 : 2)
  expect(optionsOf({ driver, workers: 'auto' })).toMatchObject({ autoWorkers: applies, userspace: { workers: 1 } })
})

test('a real-time worker cannot poll, and not every number takes auto', () => {
  expect(() => optionsOf({ 'worker-priority': 'realtime', 'busy-poll': '1' })).toThrow(/--busy-poll contradicts/)
  expect(refusalOf(() => optionsOf({ workers: 'all' })).remedy).toContain('from 1 to 16, or auto')
  expect(() => optionsOf({ 'healthz-port': 'auto' })).toThrow(/is not a whole number/)
})

test('DF is clear by default, and must be clear with the kernel dataplane', () => {
  expect(() => optionsOf({ dataplane: 'kernel', 'outer-df': 'set' })).toThrow(/cannot be used with --dataplane kernel/)
  expect(optionsOf({ dataplane: 'kernel', 'outer-df': 'clear' }).userspace.outerDf).toBe('clear')
  expect(optionsOf({ driver: 'raw' }).userspace.outerDf).toBe('clear')
})

test.each<[Flags, string[]]>([
  [{ 'outer-df': 'set', workers: '2', 'ip-masq': 'true' }, ['--outer-df', '--workers']],
  [{ 'outer-df': 'clear' }, []],
  [{ dataplane: 'kernel', workers: '2', 'udp-checksum': 'off' }, ['--udp-checksum']],
  [{ dataplane: 'auto', workers: '2', 'udp-checksum': 'off' }, ['--workers', '--udp-checksum']],
])('of %j, the flags that need a tunnel are %j', (flags, names) => {
  expect(optionsOf(flags).tunnelFlags).toEqual(names)
})

describe('destinations of --ip-masq-exclude', () => {
  test('are prefixes of both families, and without effect where nothing is masqueraded', () => {
    const given = { 'ip-masq': 'true', 'ip-masq-exclude': '192.0.2.9/24' }
    expect(optionsOf(given)).toMatchObject({ ipMasqExclude: [parsePrefix('192.0.2.0/24')], notices: [] })
    const ipv6 = optionsOf({ 'ip-masq-exclude': 'fd00:56::/64' })
    expect(ipv6.ipMasqExclude).toEqual([parseIpv6Prefix('fd00:56::/64')])
    expect(ipv6.notices).toEqual(['--ip-masq-exclude has no effect without --ip-masq'])
  })

  test.each([
    ['192.0.2.1', /is not a CIDR/],
    ['0.0.0.0/0', /covers all addresses/],
    ['::/0', /covers all addresses/],
  ])('are not %s', (text, problem) => {
    expect(() => optionsOf({ 'ip-masq-exclude': text })).toThrow(problem)
  })
})

describe('etcd flags without effect are reported', () => {
  const TLS = { 'etcd-cafile': 'ca.pem', 'etcd-certfile': 'a.pem', 'etcd-keyfile': 'a.key' }

  test.each([
    ['a certificate without an https endpoint', { ...TLS, 'etcd-endpoints': 'http://a:1' }, 3],
    ['none when one endpoint uses TLS', { ...TLS, 'etcd-endpoints': 'http://a:1,https://b:2' }, 0],
    ['a password without a user', { 'etcd-password': 'hunter2' }, 1],
    ['none with both', { 'etcd-password': 'hunter2', 'etcd-username': 'u' }, 0],
    ['all of them where leases are in a directory', { ...TLS, 'etcd-prefix': '/x', store: 'file:/store' }, 4],
    ['none that is empty', { 'etcd-cafile': '', 'etcd-password': '' }, 0],
  ])('%s', (_, flags, count) => {
    const { notices } = optionsOf(flags as Readonly<Record<string, string>>)
    expect(notices.filter((notice) => / has no effect/.test(notice))).toHaveLength(count)
    expect(notices.join()).not.toContain('hunter2')
  })
})

test('typing the shown default of a flag changes no setting of the engine or its probes', () => {
  const { userspace, peerKeepaliveSeconds, probesSilentPeers } = optionsOf({})
  for (const flag of FLAGS.filter((flag) => flag.default !== '')) {
    expect(optionsOf({ [flag.name]: flag.default }), flag.name).toMatchObject({
      userspace,
      peerKeepaliveSeconds,
      probesSilentPeers,
    })
  }
})

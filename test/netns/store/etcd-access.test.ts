// Access to etcd: certificates, users, permissions, wrong addresses. Each failure names cause and remedy, and no message
// contains a password.
// @module-tag etcd
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { FlanneletteError } from '../../../src/base/errors.ts'
import type { EtcdOptions } from '../../../src/config/etcd-options.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { type Certificates, makeCertificates, makeChain } from '../../support/etcd/certificates.ts'
import { etcdOptionsFor } from '../../support/etcd/etcd-harness.ts'
import { EtcdProxy } from '../../support/etcd/etcd-proxy.ts'
import { COMMAND_LIMITS, EtcdServer, freePort } from '../../support/etcd/etcd-server.ts'
import { request } from '../../support/etcd/store-harness.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

const PREFIX = '/coreos.com/network'
const CONFIG = '{"Network":"10.244.0.0/16"}'
const SECRET = 'planted-secret'

let directory: string
let certificates: Certificates
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'flannelette-test-'))
  certificates = makeCertificates(directory)
})
afterAll(() => rmSync(directory, { recursive: true, force: true }))

/** Reads the config; returns it or the error. */
async function attempt(url: string | readonly string[], options: Partial<EtcdOptions> = {}) {
  const endpoints = typeof url === 'string' ? [url] : url
  const log = new RecordingLog()
  const etcd = { ...etcdOptionsFor(endpoints, PREFIX), ...options }
  const store = openEtcdStore(etcd, { clock: new VirtualClock(), log, random: () => 0 })
  onTestFinished(() => store.close())
  try {
    return { config: await store.readNetworkConfig(), log }
  } catch (error) {
    const { code, oneLine } = error as FlanneletteError
    expect(oneLine + JSON.stringify(log.lines)).not.toContain(SECRET)
    return { code, oneLine }
  }
}

describe('TLS', () => {
  let server: EtcdServer
  beforeAll(async () => {
    server = await EtcdServer.start({ tls: certificates.server, clientAuth: true })
    server.ctl('put', `${PREFIX}/config`, CONFIG)
  })
  afterAll(() => server.stop())

  test('with CA and client certificate it works', async () => {
    const { ca, cert, key } = certificates.client
    expect(await attempt(server.url, { caFile: ca, certFile: cert, keyFile: key })).toMatchObject({ config: CONFIG })
  })

  test.each([
    ['an unknown CA', (c: Certificates) => ({ caFile: c.unknown.ca, ...pair(c.client) }), /--etcd-cafile/],
    ['the CAs of the system', (c: Certificates) => pair(c.client), /--etcd-cafile/],
    ['no client certificate', (c: Certificates) => ({ caFile: c.server.ca }), /--etcd-certfile|closed the connection/],
    [
      'a certificate of another CA',
      (c: Certificates) => ({ caFile: c.server.ca, ...pair(c.unknown) }),
      /--etcd-certfile/,
    ],
  ])('%s: refused, with the flag to check', async (_, options, remedy) => {
    const { code, oneLine } = await attempt(server.url, options(certificates))
    expect([code, oneLine]).toEqual(['store-refused', expect.stringMatching(remedy)])
  })

  test("a CA file with only the intermediate, or with the server's own certificate, is enough", async () => {
    const { server: tls, intermediate, leaf, sibling } = makeChain(directory)
    const chained = await EtcdServer.inTest({ tls, trustsClients: false })
    chained.ctl('put', `${PREFIX}/config`, CONFIG)
    for (const caFile of [intermediate, leaf]) {
      expect(await attempt(chained.url, { caFile })).toMatchObject({ config: CONFIG })
    }
    expect(await attempt(chained.url, { caFile: sibling })).toMatchObject({ code: 'store-refused' })
  })

  test('a certificate of the CA for another address is refused', async () => {
    // etcdctl refuses this server too, so the store itself waits for it.
    const elsewhere = await EtcdServer.launch({ address: '127.0.0.2', tls: certificates.server, trustsClients: false })
    onTestFinished(() => elsewhere.stop())
    const outcome = () => attempt(elsewhere.url, { caFile: certificates.server.ca })
    await expect.poll(outcome).not.toMatchObject({ code: 'store-unreadable' })
    expect(await outcome()).toMatchObject({ code: 'store-refused', oneLine: expect.stringMatching(/certificate/) })
  })

  test('plain HTTP to a TLS server is reported', async () => {
    const { code, oneLine } = await attempt(server.url.replace('https', 'http'))
    expect([code, oneLine]).toEqual(['store-unreadable', expect.stringContaining('If it uses TLS, write https://')])
  })

  test('TLS to a server without TLS is reported', async () => {
    const plain = await EtcdServer.inTest()
    const { code, oneLine } = await attempt(plain.url.replace('http', 'https'), { caFile: certificates.server.ca })
    expect([code, oneLine]).toEqual([
      'store-unreadable',
      expect.stringContaining('If it does not use TLS, write http://'),
    ])
  })
})

const pair = ({ cert, key }: { cert: string; key: string }) => ({ certFile: cert, keyFile: key })

describe('users', () => {
  let server: EtcdServer
  beforeAll(async () => {
    server = await EtcdServer.start()
    server.ctl('put', `${PREFIX}/config`, CONFIG)
    server.ctl('user', 'add', `root:${SECRET}`)
    server.ctl('user', 'grant-role', 'root', 'root')
    server.ctl('user', 'add', `flannel:${SECRET}`)
    server.ctl('user', 'add', `reader:${SECRET}`)
    server.ctl('role', 'add', 'flannel')
    server.ctl('role', 'grant-permission', 'flannel', 'readwrite', '--prefix=true', `${PREFIX}/`)
    server.ctl('user', 'grant-role', 'flannel', 'flannel')
    server.ctl('auth', 'enable')
  })
  afterAll(() => server.stop())

  test('with permissions on the prefix read the config, acquire, renew and release a lease, and watch', async () => {
    expect(await attempt(server.url, { username: 'flannel', password: SECRET })).toMatchObject({ config: CONFIG })
    const etcd = { ...etcdOptionsFor([server.url], PREFIX), username: 'flannel', password: SECRET }
    const clock = new VirtualClock()
    const store = openEtcdStore(etcd, { clock, log: new RecordingLog(), random: () => 0 })
    onTestFinished(() => store.close())
    const lease = await store.renew(await store.acquire(request('192.0.2.1')))
    expect(await store.read(lease)).toMatchObject({ revision: lease.revision })
    const watch = store.watch(AbortSignal.timeout(60_000))[Symbol.asyncIterator]()
    expect((await watch.next()).value).toMatchObject({ leases: [{ tunnels: [{ subnet: lease.tunnels[0].subnet }] }] })
    await store.release(lease)
    expect((await watch.next()).value).toMatchObject({ type: 'snapshot', leases: [] })
    await watch.return?.()
  })

  test('log in through the one connection of the calls, also again, and past http_proxy', async () => {
    const proxy = await EtcdProxy.open(Number(new URL(server.url).port))
    onTestFinished(() => proxy.cut())
    vi.stubEnv('http_proxy', `http://127.0.0.1:${await freePort()}`)
    vi.stubEnv('no_proxy', '')
    onTestFinished(() => void vi.unstubAllEnvs())
    const etcd = { ...etcdOptionsFor([proxy.url], PREFIX), username: 'flannel', password: SECRET }
    const store = openEtcdStore(etcd, { clock: new VirtualClock(), log: new RecordingLog(), random: () => 0 })
    onTestFinished(() => store.close())
    expect(await store.readNetworkConfig()).toBe(CONFIG)
    // A change of the password ends the tokens of the user.
    const { url } = server
    const passwd = ['--endpoints', url, '--user', `root:${SECRET}`, 'user', 'passwd', 'flannel', '--interactive=false']
    execFileSync('etcdctl', [...COMMAND_LIMITS, ...passwd], { input: `${SECRET}\n` })
    expect(await Promise.all([store.readNetworkConfig(), store.readNetworkConfig()])).toEqual([CONFIG, CONFIG])
    expect(proxy.connections).toBe(1)
  })

  test.each([
    [
      'a wrong password',
      { username: 'flannel', password: `not-${SECRET}` },
      /authentication failed for user "flannel".*--etcd-password/,
    ],
    ['no user', {}, /requires a user name.*--etcd-username/],
    [
      'no permissions',
      { username: 'reader', password: SECRET },
      /permission denied for user "reader".*read and write on \/coreos/,
    ],
  ])('%s: refused, with the remedy', async (_, options, words) => {
    const { code, oneLine } = await attempt(server.url, options)
    expect([code, oneLine]).toEqual(['store-refused', expect.stringMatching(words)])
  })

  test('are ignored where the server has no authentication, as with flannel', async () => {
    const plain = await EtcdServer.inTest()
    plain.ctl('put', `${PREFIX}/config`, CONFIG)
    const { config, log } = await attempt(plain.url, { username: 'flannel', password: SECRET })
    expect(config).toBe(CONFIG)
    expect(log?.of('etcd-auth-off')).toHaveLength(1)
  })
})

describe('endpoints', () => {
  test('of several the first that answers is used', async () => {
    const server = await EtcdServer.inTest()
    server.ctl('put', `${PREFIX}/config`, CONFIG)
    const dead = `http://127.0.0.1:${await freePort()}`
    expect(await attempt([dead, server.url])).toMatchObject({ config: CONFIG })
  })

  test('that all refuse are all named', async () => {
    const dead = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
    const { code, oneLine } = await attempt(dead)
    expect(code).toBe('store-unreadable')
    for (const endpoint of dead) expect(oneLine).toContain(`${endpoint}: connection refused`)
  })

  test('with an unknown name are reported', async () => {
    const { oneLine } = await attempt('http://planted.invalid:2379')
    expect(oneLine).toContain('name cannot be resolved')
  })
})

// The store of `init` with a real etcd: who may do what, the token, and each refusal of `join`.
// @module-tag etcd
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { get, type RequestOptions } from 'node:https'
import { createServer as createTcpServer, type Server } from 'node:net'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { type FlanneletteError, inOneLine } from '../../../src/base/errors.ts'
import { tokenCommand } from '../../../src/cli/token.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { leaseKey } from '../../../src/model/lease/lease.ts'
import { clientOptions, putConfigIfAbsent, withEtcd } from '../../../src/setup/etcd/client.ts'
import { sharedIdentity } from '../../../src/setup/etcd/client-identity.ts'
import { readStoreRecord, storePaths } from '../../../src/setup/etcd/layout.ts'
import { certifyMember, createCa } from '../../../src/setup/logins/certificates.ts'
import { type JoinRequest, verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { formatToken, parseToken, pinOf } from '../../../src/setup/logins/token.ts'
import { findEtcd, prepareStore } from '../../../src/setup/members/prepare.ts'
import { CONFIG, PREFIX } from '../../support/etcd/etcd-network.ts'
import { freePort } from '../../support/etcd/etcd-server.ts'
import { admit, joinWith } from '../../support/etcd/first-host.ts'
import { createOwnStore, etcdctlAsRoot, freeStorePort, shellLine, tlsFlagsOf } from '../../support/etcd/own-store.ts'
import { A, B, collectNews, request } from '../../support/etcd/store-harness.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const DAY_MS = 86_400_000

function tokenPinning(pin: string): string {
  return formatToken({ pin, seed: 'b'.repeat(32), expiresAtMs: null, signature: 'a'.repeat(128) })
}

function refusalOf(join: JoinRequest): Promise<string> {
  return verifyJoin(join).then(
    () => 'joined',
    (error: FlanneletteError) => `${error.code}: ${inOneLine(error)}`,
  )
}

async function listening(server: Server, port: number): Promise<string> {
  onTestFinished(() => void server.close())
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return `127.0.0.1:${port}`
}

test('a stranger gets no answer, a certificate alone allows nothing, and no secret is exposed', async () => {
  const store = await createOwnStore()
  const { directory, ca, address, token, member, plan, provision } = store
  const access = await admit(store, 'db1')
  const secrets = [(await verifyJoin(store)).password, access.password, readStoreRecord(directory).rootPassword]
  expect(new Set([...secrets, parseToken(token).seed]).size).toBe(4)
  for (const call of [`get ${PREFIX}/config`, `put ${PREFIX}/subnets/10.244.9.0-24 x`, 'user add other:word']) {
    const { text } = shellLine(`etcdctl --endpoints ${access.endpoints[0]} ${tlsFlagsOf(directory)} ${call}`)
    expect(text).toMatch(/permission denied|user name is empty/)
  }
  // etcd asks for no login before this call, nor on the port of the members.
  const trust = { host: '127.0.0.1', ca: readFileSync(ca), path: '/version', agent: false }
  const version = (more: RequestOptions) =>
    once(get({ ...trust, ...more }), 'response').then(([answer]) => answer.resume().statusCode)
  const client = { cert: access.certPem, key: access.keyPem }
  const other = sharedIdentity('other')
  expect(await version({ port: plan.port, ...client })).toBe(200)
  for (const refused of [{}, { cert: other.certPem, key: other.keyPem }, { port: plan.port + 1, ...client }]) {
    await expect(version({ port: plan.port, ...refused })).rejects.toThrow(/alert|ECONNRESET|EPIPE|hang up/)
  }

  // The config in force stays, also for a user who cannot write it.
  expect((await provision('{}')).networkConfig).toBe(CONFIG)
  expect(await putConfigIfAbsent(clientOptions(access), '{}')).toBe(CONFIG)
  expect(etcdctlAsRoot(directory, `del ${PREFIX}/config`).code).toBe(0)
  await expect(putConfigIfAbsent(clientOptions(access), '{}')).rejects.toThrow(/cannot write .*permission denied/)
  expect(await refusalOf({ address, token })).toMatch(/^config-missing: /)

  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => `${directory}/${name}`)
  const outsideData = files.filter((path) => !path.startsWith(`${storePaths(directory).data}/`))
  expect(outsideData.filter((path) => (statSync(path).mode & 0o077) !== 0)).toEqual([])
  for (const word of secrets) {
    expect(member.log + readFileSync(storePaths(directory).config, 'utf8')).not.toContain(word)
  }
})

test('join names what is wrong, and only warns of a wrong clock', async () => {
  const { directory, address, token, plan } = await createOwnStore()
  const revision = () => /"revision":(\d+)/.exec(etcdctlAsRoot(directory, 'get x -w json').text)![1]
  const before = revision()
  const warningAt = async (wallMs: number) =>
    (await verifyJoin({ address, token, clock: { wallMs: () => wallMs } })).clockWarning
  expect(await refusalOf({ address, token: tokenPinning('1'.repeat(64)) })).toMatch(
    /does not have the CA that the token pins/,
  )
  expect(await warningAt(Date.now() + DAY_MS)).toMatch(/^the clock of this host is 1d ahead of the clock of 127/)
  expect(await warningAt(Date.now() - DAY_MS)).toMatch(/^the clock of this host is 1d behind the clock of 127/)
  expect(await warningAt(Date.now() - 600_000)).toBeNull()
  expect(await refusalOf({ address: `127.0.0.1:${await freePort()}`, token })).toMatch(/: the port is closed\. /)
  expect(await refusalOf({ address: `127.0.0.2:${plan.port}`, token })).toMatch(/not valid for 127.0.0.2.*127.0.0.1/)
  const plain = createTcpServer((socket) =>
    socket
      .on('error', () => {})
      .end('HTTP/1.1 400 Bad Request\r\n\r\n')
      .resume(),
  )
  expect(await refusalOf({ address: await listening(plain, await freePort()), token })).toMatch(/no TLS connection/)
  for (const host of ['localhost', '[::1]']) {
    expect(await refusalOf({ address: `${host}:${plan.port}`, token })).toMatch(/^joined$|the port is closed|no route/)
  }
  expect(revision()).toBe(before)
})

test('a replaced token leaves the nodes alone, and no repair revives it', async () => {
  const own = await createOwnStore()
  const { directory, address, token } = own
  const { store, lease, access } = await joinWith(own, 'db1', A)
  const printed: string[] = []
  const output = { out: (text: string) => printed.push(text), err: () => {} }
  for (const words of [[], ['--replace', '-q'], ['--json']])
    await tokenCommand(output, directory).parseAsync(words, { from: 'user' })
  const replaced = { address, token: printed[1]!.trim() }
  expect(printed[0]).toBe(`flannelette join ${address} --token ${token}\n`)
  expect(JSON.parse(printed[2]!)).toEqual({ version: 1, ...replaced, expiresAt: expect.any(String) })
  expect(await refusalOf({ address, token })).toMatch(/^store-refused: .* it was replaced/)
  expect((await store.renew(lease)).revision).toBeGreaterThan(lease.revision)

  const logins = [await verifyJoin(replaced), access]
  await own.keeper.stop()
  // A member with etcd 3.4 stores the empty password when one with 3.5 writes a user.
  for (const { username } of logins) {
    await withEtcd(rootOptions(directory), async ({ auth }) => {
      const { roles } = await auth.userGet({ name: username })
      await auth.userDelete({ name: username })
      await auth.userAdd({ name: username, password: '' })
      for (const role of roles) await auth.userGrantRole({ user: username, role })
    })
  }
  const { logged } = own.keep()
  await expect.poll(() => logged.filter((line) => line.endsWith('wrote its password again'))).toHaveLength(2)
  for (const login of logins) await withEtcd(clientOptions(login), (etcd) => etcd.get(`${PREFIX}/config`).string())
  await expect(verifyJoin({ address, token })).rejects.toThrow('it was replaced')
})

test('root needs no keeper, and the port of the store is open only while etcd and its keeper run', async () => {
  const { directory, member, keeper, keep, address, token } = await createOwnStore()
  const root = rootOptions(directory)
  await keeper.stop()
  expect(await putConfigIfAbsent(root, '{}')).toBe(CONFIG)
  expect(await refusalOf({ address, token })).toMatch(/the port is closed/)
  keep()
  await expect.poll(() => refusalOf({ address, token })).toBe('joined')

  await member.stop()
  await expect(putConfigIfAbsent(root, '{}')).rejects.toMatchObject({ code: 'store-unreadable' })
  await expect.poll(() => refusalOf({ address, token })).toMatch(/the port is closed/)
  member.start()
  await expect.poll(() => refusalOf({ address, token })).toBe('joined')
})

test('a server of another CA gets no byte, also if it sends the pinned CA along', async () => {
  const pinned = temporaryDirectory()
  const other = temporaryDirectory()
  for (const directory of [pinned, other]) await createCa(directory)
  await certifyMember(other, other, ['127.0.0.1'])
  const read = (path: string) => readFileSync(path, 'utf8')
  const token = tokenPinning(pinOf(read(storePaths(pinned).ca)))
  const { memberKey, memberChain } = storePaths(other)
  const received: Buffer[] = []
  for (const cert of [read(memberChain), read(memberChain) + read(storePaths(pinned).ca)]) {
    const server = createServer({ key: read(memberKey), cert }, (socket) => {
      socket.on('data', (data: Buffer) => received.push(data)).on('error', () => {})
    })
    const address = await listening(server, await freePort())
    expect(await refusalOf({ address, token })).toMatch(/^store-refused: the server at .* so no secret was sent\. /)
  }
  expect(received).toEqual([])
})

test('a server whose certificate names the pinned CA without its signature gets no byte', async () => {
  const directory = temporaryDirectory()
  await createCa(directory)
  await certifyMember(directory, directory, ['127.0.0.1'])
  const { ca, memberKey, memberChain } = storePaths(directory)
  const caPem = readFileSync(ca, 'utf8')
  // The signature is the last field of a certificate.
  const damaged = Buffer.from(new X509Certificate(readFileSync(memberChain)).raw)
  damaged[damaged.length - 1]! ^= 1
  const received: Buffer[] = []
  const identity = { key: readFileSync(memberKey), cert: new X509Certificate(damaged).toString() + caPem }
  const server = createServer(identity, (socket) => {
    socket.on('data', (data: Buffer) => received.push(data)).on('error', () => {})
  })
  const address = await listening(server, await freePort())
  const token = tokenPinning(pinOf(caPem))
  expect(await refusalOf({ address, token })).toMatch(/^store-refused: .* pins, but no valid certificate/)
  expect(received).toEqual([])
})

test('a repetition keeps the token, and lost data do not become an open etcd', async () => {
  const { directory, plan, member, provision, token } = await createOwnStore()
  await member.stop()
  for (const address of ['127.0.0.3', '127.0.0.2']) await prepareStore({ ...plan, addresses: [address], port: 1 })
  member.start()
  const again = await provision()
  expect([again.address, again.token]).toEqual([`127.0.0.2:${plan.port}`, token])
  for (const address of [again.address, `127.0.0.3:${plan.port}`])
    await expect.poll(() => refusalOf({ address, token })).toBe('joined')
  expect(etcdctlAsRoot(directory, 'member list').text).toContain(`https://127.0.0.2:${plan.port + 1}`)

  await member.stop()
  rmSync(storePaths(directory).data, { recursive: true })
  member.start()
  expect(await member.exitCode()).toBe(1)
  await expect(prepareStore(plan)).rejects.toThrow(/store.json exists without .*data.member.wal$/)
})

test('a first start that fails quotes etcd, and leaves no store', async () => {
  const directory = `${temporaryDirectory()}/store`
  const port = await freeStorePort()
  await listening(createTcpServer(), port + 1)
  const failed = prepareStore({ directory, etcd: findEtcd(), addresses: ['127.0.0.1'], port, clock: systemClock() })
  await expect(failed).rejects.toThrow(/^etcd exited during startup: .*address already in use/)
  expect(() => readStoreRecord(directory)).toThrow(/^this host has no store/)
})

test('names travel beside the leases', async () => {
  const own = await createOwnStore()
  const open = async (hostName: string, address: string) => {
    const access = await admit(own, hostName)
    const tools = { clock: systemClock(), log: new RecordingLog(), random: Math.random, hostName }
    const store = openEtcdStore(clientOptions(access), tools)
    const { stop } = collectNews(store)
    onTestFinished(() => stop().then(() => store.close()))
    const lease = await store.acquire({ ...request(address), reserved: (await store.readReservation!())! })
    return { store, lease, names: () => [...store.hostNames!.values()].sort() }
  }
  const root = (words: string) => etcdctlAsRoot(own.directory, words).text.trim()
  root(`put ${PREFIX}/names/192.0.2.9 "$(printf 'a\\033[2J')"`)
  const first = await open('db1', A)
  const second = await open('web1', B)
  await expect.poll(first.names).toEqual(['db1', 'web1'])
  expect(root(`get --prefix ${PREFIX}/subnets`)).not.toMatch(/\bdb1\b|web1/)
  await second.store.release(second.lease)
  await second.store.recordDeparture!(leaseKey(second.lease))
  await expect.poll(first.names).toEqual(['db1'])
})

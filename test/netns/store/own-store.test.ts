// The store of `init` with a real etcd: who may do what, the token, and each refusal of `join`.
// @module-tag etcd
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { get, type RequestOptions } from 'node:https'
import { createServer as createTcpServer, type Server } from 'node:net'
import { createServer } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { type FlanneletteError, inOneLine } from '../../../src/base/errors.ts'
import { tokenCommand } from '../../../src/cli/token.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { clientOptions, putConfigIfAbsent, withEtcd } from '../../../src/setup/etcd/client.ts'
import { clientIdentity } from '../../../src/setup/etcd/client-identity.ts'
import { readStoreRecord, storePaths, writeStoreRecord } from '../../../src/setup/etcd/layout.ts'
import { addUser } from '../../../src/setup/logins/accounts.ts'
import { certifyMember, createCa } from '../../../src/setup/logins/certificates.ts'
import { type JoinRequest, verifyJoin } from '../../../src/setup/logins/redeem-token.ts'
import { formatToken, parseToken, pinOf } from '../../../src/setup/logins/token.ts'
import { keepMember } from '../../../src/setup/members/keeper.ts'
import { findEtcd, prepareStore } from '../../../src/setup/members/prepare.ts'
import { readJoinLine, rootOptions } from '../../../src/setup/members/provision.ts'
import { CONFIG, PREFIX } from '../../support/etcd/etcd-network.ts'
import { freePort } from '../../support/etcd/etcd-server.ts'
import { createOwnStore, etcdctlAsRoot, freePortPair, shellLine, tlsFlagsOf } from '../../support/etcd/own-store.ts'
import { A, B, collectNews, request, subnetsOf } from '../../support/etcd/store-harness.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const DAY_MS = 86_400_000
const KEEPER_LIMIT_MS = 30_000

/** Runs the keeper until it has logged so many lines, and resolves with them. */
async function runKeeper(directory: string, lines: number): Promise<string[]> {
  const logged: string[] = []
  const stop = new AbortController()
  const limit = setTimeout(() => stop.abort(), KEEPER_LIMIT_MS)
  await keepMember({
    directory,
    wantedAddress: async (present) => present,
    nodeEtcd: () => rootOptions(directory),
    exclusively: (work) => work(),
    restartEtcd: async () => {},
    log: (sentence) => {
      logged.push(sentence)
      if (logged.length === lines) stop.abort()
    },
    signal: stop.signal,
  })
  clearTimeout(limit)
  return logged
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

test('a node reads the config and writes leases, the token only admits, and a stranger gets no answer', async () => {
  const { directory, ca, access, address, token, member, plan, provision } = await createOwnStore()
  expect(await verifyJoin({ address, token })).toEqual({ ...access, networkConfig: CONFIG })
  const { secret, seed } = parseToken(token)
  expect(new Set([secret, seed, access.password, readStoreRecord(directory).rootPassword]).size).toBe(4)
  const lease = `${PREFIX}/subnets/10.244.9.0-24`
  const calls = [
    `get ${PREFIX}/config`,
    `get --prefix ${PREFIX}/subnets`,
    `put ${lease} x`,
    `del ${lease}`,
    `put ${PREFIX}/config x`,
    `put ${PREFIX}/subnets-2 x`,
    'get /flannelette/node-password',
    'user add other:word',
  ]
  const allowedFor = (user: string) =>
    calls.filter((call) => {
      const { code, text } = shellLine(
        `etcdctl --endpoints ${access.endpoints[0]} ${tlsFlagsOf(directory)} ${user} ${call}`,
      )
      if (code !== 0) expect(text).toMatch(/permission denied|user name is empty/)
      return code === 0
    })
  expect(allowedFor(`--user node:${access.password}`)).toEqual(calls.slice(0, 4))
  expect(allowedFor(`--user join:${secret}`)).toEqual(['get /flannelette/node-password'])
  expect(allowedFor('')).toEqual([])
  // etcd asks for no login before this call, nor on the port of the members.
  const trust = { host: '127.0.0.1', ca: readFileSync(ca), path: '/version', agent: false }
  const version = (more: RequestOptions) =>
    once(get({ ...trust, ...more }), 'response').then(([answer]) => answer.resume().statusCode)
  const client = { cert: access.certPem, key: access.keyPem }
  const other = clientIdentity('other')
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
  // The password goes into a file of variables, where a line feed would start another one.
  expect(etcdctlAsRoot(directory, `put /flannelette/node-password "$(printf 'a\\nb=c')"`).code).toBe(0)
  expect(await refusalOf({ address, token })).toMatch(/^store-refused: etcd has no usable password/)

  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => `${directory}/${name}`)
  const outsideData = files.filter((path) => !path.startsWith(`${storePaths(directory).data}/`))
  expect(outsideData.filter((path) => (statSync(path).mode & 0o077) !== 0)).toEqual([])
  for (const word of [secret, access.password, readStoreRecord(directory).rootPassword]) {
    expect(member.log + readFileSync(storePaths(directory).config, 'utf8')).not.toContain(word)
  }
})

test('join names what is wrong, a replaced token leaves the nodes alone, and no repair revives it', async () => {
  const { directory, access, address, token, plan } = await createOwnStore()
  const revision = () => /"revision":(\d+)/.exec(etcdctlAsRoot(directory, 'get x -w json').text)![1]
  const before = revision()
  const off = (ms: number) => refusalOf({ address, token, clock: { wallMs: () => Date.now() + ms } })
  const ofOtherStore = formatToken({ pin: '1'.repeat(64), seed: '2'.repeat(32), secret: '3'.repeat(32) })
  expect(await refusalOf({ address, token: ofOtherStore })).toMatch(/does not have the CA that the token pins/)
  expect(await off(DAY_MS)).toMatch(/^clock-offset: the clock of this host is 1d ahead of the clock of 127/)
  expect(await off(-DAY_MS)).toMatch(/^clock-offset: the clock of this host is 1d behind the clock of 127/)
  expect(await off(-600_000)).toBe('joined')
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

  const store = openEtcdStore(clientOptions(access), {
    clock: systemClock(),
    log: new RecordingLog(),
    random: Math.random,
  })
  onTestFinished(() => store.close())
  const lease = await store.acquire(request(A))
  const printed: string[] = []
  const output = { out: (text: string) => printed.push(text), err: () => {} }
  for (const words of [[], ['--replace', '-q'], ['--json']])
    await tokenCommand(output, directory).parseAsync(words, { from: 'user' })
  expect(printed[0]).toBe(`flannelette join ${address} --token ${token}\n`)
  expect(JSON.parse(printed[2]!)).toEqual({ version: 1, address, token: printed[1]!.trim() })
  expect(await refusalOf({ address, token })).toMatch(/^store-refused: .* but the token was replaced\. /)
  expect(await verifyJoin({ address, token: printed[1]!.trim() })).toMatchObject(access)
  expect((await store.renew(lease)).revision).toBeGreaterThan(lease.revision)

  // After a restore, store.json may have the replaced token.
  writeStoreRecord(directory, { ...readStoreRecord(directory), joinPassword: parseToken(token).secret })
  // A member with etcd 3.4 stores the empty password when one with 3.5 writes a user.
  await withEtcd(rootOptions(directory), async (etcd) => {
    for (const name of ['join', 'node']) {
      await etcd.auth.userDelete({ name })
      await addUser(etcd, name, '')
    }
  })
  // Version 0.3.0 took the client certificate as a login.
  const { config } = storePaths(directory)
  const settings = readFileSync(config, 'utf8')
  writeFileSync(config, settings.replace('"client-cert-auth":false', '"client-cert-auth":true'))

  const logged = await runKeeper(directory, 2)
  await expect(verifyJoin({ address, token })).rejects.toThrow('the token was replaced')
  expect(await verifyJoin(readJoinLine(directory))).toMatchObject(access)
  expect(logged.join()).toMatch(/user join .* replaced the token.*user node .* wrote its password again/)
  expect(readFileSync(config, 'utf8')).toBe(settings)
})

test('a server of another CA gets no byte, also if it sends the pinned CA along', async () => {
  const pinned = temporaryDirectory()
  const other = temporaryDirectory()
  for (const directory of [pinned, other]) await createCa(directory)
  await certifyMember(other, other, ['127.0.0.1'])
  const read = (path: string) => readFileSync(path, 'utf8')
  const token = formatToken({ pin: pinOf(read(storePaths(pinned).ca)), seed: 'b'.repeat(32), secret: 'a'.repeat(32) })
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
  const token = formatToken({ pin: pinOf(caPem), seed: 'b'.repeat(32), secret: 'a'.repeat(32) })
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
    expect(await refusalOf({ address, token })).toBe('joined')
  expect(etcdctlAsRoot(directory, 'member list').text).toContain(`https://127.0.0.2:${plan.port + 1}`)

  await member.stop()
  rmSync(storePaths(directory).data, { recursive: true })
  member.start()
  expect(await member.exitCode()).toBe(1)
  await expect(prepareStore(plan)).rejects.toThrow(/store.json exists without .*data.member.wal$/)
})

test('a first start that fails quotes etcd, and leaves no store', async () => {
  const directory = `${temporaryDirectory()}/store`
  const port = await freePortPair()
  await listening(createTcpServer(), port + 1)
  const failed = prepareStore({ directory, etcd: findEtcd(), addresses: ['127.0.0.1'], port })
  await expect(failed).rejects.toThrow(/^etcd exited during startup: .*address already in use/)
  expect(() => readStoreRecord(directory)).toThrow(/^this host has no store/)
})

test('names travel beside the leases, and a role without rights on them loses nothing else', async () => {
  const { directory, access } = await createOwnStore()
  const log = new RecordingLog()
  const open = (hostName: string) => {
    const store = openEtcdStore(clientOptions(access), { clock: systemClock(), log, random: Math.random, hostName })
    const { news, stop } = collectNews(store)
    onTestFinished(() => stop().then(() => store.close()))
    return { store, news, names: () => [...store.hostNames!.values()] }
  }
  const root = (words: string) => etcdctlAsRoot(directory, words).text.trim()
  root(`put ${PREFIX}/names/192.0.2.9 "$(printf 'a\\033[2J')"`)
  const first = open('db1')
  const second = open('web1')
  await first.store.acquire(request(A, '10.244.1.0/24'))
  const lease = await second.store.renew(await second.store.acquire(request(B, '10.244.2.0/24')))
  await expect.poll(first.names).toEqual(['db1', 'web1'])
  expect(root(`get --prefix ${PREFIX}/subnets`)).not.toMatch(/\bdb1\b|web1/)
  expect(root('lease list')).toMatch(/^found 2 leases/)
  await second.store.release(lease)
  await expect.poll(first.names).toEqual(['db1'])
  expect(root('lease list')).toMatch(/^found 1 leases/)

  root(`role revoke-permission node --prefix ${PREFIX}/names/`)
  const third = open('web2')
  await expect.poll(() => subnetsOf(third.news.at(-1))).toEqual(['10.244.1.0/24'])
  await second.store.acquire(request(B, '10.244.2.0/24'))
  await expect.poll(() => subnetsOf(third.news.at(-1))).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
  expect([third.names(), third.news.filter(({ type }) => type !== 'snapshot')]).toEqual([[], []])
  expect(log.of('name-unpublished')).toHaveLength(1)
})

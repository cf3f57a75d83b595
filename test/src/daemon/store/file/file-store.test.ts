// The file store: the rules of all lease stores, and what only files can do to it.
import { execFile, execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { FileStore } from '../../../../../src/daemon/store/file/file-store.ts'
import { formatSubnetKey } from '../../../../../src/model/lease/flannel-json.ts'
import { leaseKey, nameOf } from '../../../../../src/model/lease/lease.ts'
import { formatLeaseFile } from '../../../../../src/model/lease/lease-file.ts'
import { leaseStoreCompliance } from '../../../../compliance/lease-store.ts'
import { CONFIG, collectNews, MAC, request, startManager, subnetsOf } from '../../../../support/etcd/store-harness.ts'
import { peerLease } from '../../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'
import { seededRandom } from '../../../../support/wire/seeded-random.ts'

leaseStoreCompliance(() => {
  const clock = new VirtualClock()
  const base = temporaryDirectory()
  const directory = `${base}/store`
  mkdirSync(`${directory}/subnets`, { recursive: true })
  const fileOf = (subnet: string) => `${directory}/subnets/${subnet.replace('/', '-')}`
  const random = seededRandom(1)
  return {
    clock,
    open: () => new FileStore(directory, { clock, log: silentLog, random }),
    setConfig: (text) => {
      if (text === null) rmSync(`${directory}/config`)
      else writeFileSync(`${directory}/config`, text)
    },
    put: (lease) => writeFileSync(fileOf(formatSubnetKey(leaseKey(lease))), formatLeaseFile(lease)),
    remove: (subnet) => rmSync(fileOf(subnet)),
    setOutage: (away) => (away ? renameSync(directory, `${base}/away`) : renameSync(`${base}/away`, directory)),
  }
})

function makeStore() {
  const directory = temporaryDirectory()
  const clock = new VirtualClock()
  const log = new RecordingLog()
  writeFileSync(`${directory}/config`, CONFIG)
  mkdirSync(`${directory}/subnets`)
  const open = () => new FileStore(directory, { clock, log, random: seededRandom(1) })
  const fileOf = (key: string) => `${directory}/subnets/${key}`
  return { directory, clock, log, open, fileOf }
}

const BOOT = readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
/** The second line of a lease whose expiry is beyond the range of Date. */
const FAR = `{"Expires":"2026-01-02T00:00:00Z","Boot":"${BOOT}","ExpiresAtBootMs":${2 ** 53 - 1}}`

async function firstNews(store: FileStore) {
  for await (const news of store.watch(AbortSignal.timeout(10_000))) return news
  throw new Error('the watch reported nothing')
}

/** Subnets in the present snapshot. */
async function present(store: FileStore): Promise<string[]> {
  const news = await firstNews(store)
  return news.type === 'snapshot' ? news.leases.map(nameOf) : [news.error.message]
}

describe('lease files', () => {
  test("hold flannel's value byte for byte on the first line", async () => {
    const { open, fileOf } = makeStore()
    await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    const [value, meta] = readFileSync(fileOf('10.244.6.0-24'), 'utf8').split('\n')
    expect(value).toBe(
      `{"PublicIP":"192.0.2.1","PublicIPv6":null,"BackendType":"vxlan","BackendData":{"VNI":1,"VtepMAC":"${MAC}"}}`,
    )
    expect(JSON.parse(meta ?? '')).toEqual({
      Expires: '2026-01-02T00:00:00.000Z',
      Revision: 1,
      Boot: BOOT,
      ExpiresAtBootMs: 24 * 3600 * 1000,
    })
  })

  test('of an earlier boot expire by the wall clock', async () => {
    const { open, fileOf, clock } = makeStore()
    const lease = { ...peerLease('10.244.6.0/24', '192.0.2.1', MAC), expiresAtMs: clock.wallMs() + 10_000 }
    writeFileSync(fileOf('10.244.6.0-24'), formatLeaseFile(lease, { bootId: 'an earlier one', atBootMs: 1 }))
    expect(await present(open())).toEqual(['10.244.6.0/24'])
    await clock.advance(11_000)
    expect(await present(open())).toEqual([])
  })

  test('without a second line are reservations', async () => {
    const { open, fileOf } = makeStore()
    writeFileSync(fileOf('10.244.6.0-24'), '{"PublicIP": "192.0.2.1"}\n')
    const lease = await open().acquire(request('192.0.2.1'))
    expect([nameOf(lease), lease.expiresAtMs]).toEqual(['10.244.6.0/24', null])
  })

  test.each([
    ['no JSON', '10.244.9.0-24', '{bad'],
    ['no lease', '10.244.9.0-24', '{"PublicIP": 7}'],
    ['an empty file', '10.244.9.0-24', ''],
    ['a bad second line', '10.244.9.0-24', '{"PublicIP":"192.0.2.9"}\n{"Expires":"soon"}'],
    ['a name that is not a key', 'README', 'hello'],
    ['an end that is no date', '10.244.9.0-24', `{"PublicIP":"192.0.2.9"}\n${FAR}`],
    ['a revision that is too large', '10.244.9.0-24', `{"PublicIP":"192.0.2.9"}\n{"Revision":${2 ** 53 - 1}}`],
  ])('one with %s is reported; other leases stay', async (_, name, content) => {
    const { open, fileOf } = makeStore()
    await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    writeFileSync(fileOf(name), content)
    const store = open()
    expect(await present(store)).toEqual(['10.244.6.0/24'])
    expect(await present(store)).toEqual(['10.244.6.0/24'])
    expect(await firstNews(store)).toMatchObject({ unreadable: [{ name: fileOf(name) }] })
  })

  test.each<[string, string, (path: string) => void]>([
    ['a directory', 'lost+found', (path) => mkdirSync(path)],
    ['a directory with the name of a key', '10.244.9.0-24', (path) => mkdirSync(path)],
    ['a link that leads to itself', '10.244.9.0-24', (path) => symlinkSync(path, path)],
    ['a pipe without a writer', '10.244.9.0-24', (path) => execFileSync('mkfifo', [path])],
  ])('an entry that is %s is reported; other leases stay', async (_, name, place) => {
    const { open, fileOf } = makeStore()
    place(fileOf(name))
    const store = open()
    await store.acquire(request('192.0.2.1', '10.244.6.0/24'))
    expect(await present(store)).toEqual(['10.244.6.0/24'])
    expect(await firstNews(store)).toMatchObject({ unreadable: [{ name: fileOf(name) }] })
    const other = await store.acquire(request('192.0.2.2', '10.244.9.0/24'))
    expect(nameOf(other) === '10.244.9.0/24').toBe(name === 'lost+found')
  })

  test('one that becomes bad keeps its last good content', async () => {
    const { open, fileOf } = makeStore()
    await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    const store = open()
    expect(await present(store)).toEqual(['10.244.6.0/24'])
    writeFileSync(fileOf('10.244.6.0-24'), '{"Publ')
    expect(await present(store)).toEqual(['10.244.6.0/24'])
  })

  test.each(['{"Publ', '', '\u0000\u0001'])(
    'a running node’s own that becomes bad (%j) is written again within a second, and warned about',
    async (rubbish) => {
      const { open, fileOf, clock, log } = makeStore()
      const store = open()
      const lease = await store.acquire(request('192.0.2.1', '10.244.6.0/24'))
      const { manager, losses } = startManager(lease, { store, clock, log })
      await clock.advance(1000)
      writeFileSync(fileOf('10.244.6.0-24'), rubbish)
      await clock.advance(1000)
      expect(await open().read(lease)).toEqual(manager.lease)
      expect([manager.report().state, log.of('lease-overwritten').length, losses]).toEqual(['held', 1, []])
      await clock.advance(60_000)
      expect([manager.lease.revision, log.of('lease-overwritten').length]).toEqual([lease.revision + 1, 1])
    },
  )

  test('the subnet of one that cannot be read is not given to a node', async () => {
    const { open, fileOf } = makeStore()
    writeFileSync(fileOf('10.244.6.0-24'), '{bad')
    const lease = await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    expect(nameOf(lease)).not.toBe('10.244.6.0/24')
    expect(readFileSync(fileOf('10.244.6.0-24'), 'utf8')).toBe('{bad')
  })

  test('temporary files of killed writers are removed by the next writer', async () => {
    const { open, directory, fileOf } = makeStore()
    writeFileSync(fileOf('.99999-1.tmp'), '{"Pub')
    writeFileSync(`${directory}/.99999-2.tmp`, '7')
    await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    expect(readdirSync(`${directory}/subnets`)).toEqual(['10.244.6.0-24'])
    expect(readdirSync(directory).sort()).toEqual(['config', 'lock', 'revision', 'subnets'])
  })
})

test.each(['', '-7', '1e99', '9'.repeat(40), '\u0000\u0001', 'x'])(
  'a revision file that holds %j keeps no lease from being renewed',
  async (text) => {
    const { open, directory } = makeStore()
    const lease = await open().acquire(request('192.0.2.1', '10.244.6.0/24'))
    writeFileSync(`${directory}/revision`, text)
    const renewed = await open().renew(lease)
    expect(renewed.revision).toBe(lease.revision + 1)
    expect((await open().read(renewed))?.revision).toBe(renewed.revision)
  },
)

describe('the directory', () => {
  test('without a config is no store: leases are not counted as gone', async () => {
    const { open, directory } = makeStore()
    const store = open()
    const lease = await store.acquire(request('192.0.2.1'))
    rmSync(directory, { recursive: true })
    mkdirSync(directory)
    await expect(store.read(lease)).rejects.toMatchObject({ code: 'store-unreadable' })
  })

  test('that is a file is refused', async () => {
    const path = `${temporaryDirectory()}/store`
    writeFileSync(path, '')
    const store = new FileStore(path, { clock: new VirtualClock(), log: silentLog, random: () => 0 })
    await expect(store.readNetworkConfig()).rejects.toMatchObject({
      code: 'store-unreadable',
      oneLine: expect.stringMatching(/not a directory.*--store/),
    })
  })

  test('names the missing config by its path, with an example', async () => {
    const { open, directory } = makeStore()
    rmSync(`${directory}/config`)
    await expect(open().readNetworkConfig()).rejects.toMatchObject({
      oneLine: expect.stringMatching(new RegExp(`${directory}/config.*echo .*Network`)),
    })
  })

  test('a lost revision counter continues after the highest revision in use', async () => {
    const { open, directory } = makeStore()
    const first = await open().acquire(request('192.0.2.1'))
    rmSync(`${directory}/revision`)
    expect((await open().renew(first)).revision).toBe(first.revision + 1)
  })
})

describe('a watch, while no time passes,', () => {
  function watched() {
    const { directory, clock, fileOf } = makeStore()
    const link = `${temporaryDirectory()}/store`
    symlinkSync(directory, link)
    const { news, stop } = collectNews(new FileStore(link, { clock, log: silentLog, random: seededRandom(1) }))
    onTestFinished(async () => void (await stop()))
    const reserve = () => writeFileSync(fileOf('10.244.6.0-24'), '{"PublicIP": "192.0.2.1"}')
    return { directory, link, reserve, latest: () => expect.poll(() => subnetsOf(news.at(-1))) }
  }

  test.each<[string, (store: ReturnType<typeof watched>) => void]>([
    ['the link to the store', ({ link }) => rmSync(link)],
    ['the config', ({ directory }) => rmSync(`${directory}/config`)],
  ])('notices the removal of %s', async (_, remove) => {
    const store = watched()
    await store.latest().toEqual([])
    remove(store)
    await store.latest().toBe('disconnected')
  })

  test('follows a directory of leases that was replaced', async () => {
    const { directory, reserve, latest } = watched()
    reserve()
    await latest().toEqual(['10.244.6.0/24'])
    renameSync(`${directory}/subnets`, `${directory}/old`)
    mkdirSync(`${directory}/subnets`)
    await latest().toEqual([])
    reserve()
    await latest().toEqual(['10.244.6.0/24'])
  })
})

test('an unchanged store is read twice a minute, and when a lease expires', async () => {
  const { open, fileOf, clock } = makeStore()
  const lease = { ...peerLease('10.244.6.0/24', '192.0.2.1', MAC), expiresAtMs: clock.wallMs() + 65_000 }
  writeFileSync(fileOf('10.244.6.0-24'), formatLeaseFile(lease))
  const after = vi.spyOn(clock, 'after')
  const { news, stop } = collectNews(open())
  await clock.advance(65_000)
  expect(after.mock.calls.map(([delayMs]) => delayMs)).toEqual([30_000, 30_000, 5000, 30_000])
  expect(subnetsOf(news.at(-1))).toEqual([])
  await stop()
})

describe('other processes', () => {
  const LOCK_AND_DIE = 'exec 9>>"$0"; flock 9; touch "$1"; kill -9 $$'
  const HOLD = 'exec 9>>"$0"; flock 9; echo held; read line'

  test('a holder of the lock that was killed does not block the next one', async () => {
    const { open, directory } = makeStore()
    const dying = promisify(execFile)('sh', ['-c', LOCK_AND_DIE, `${directory}/lock`, `${directory}/held`])
    await expect(dying).rejects.toMatchObject({ signal: 'SIGKILL' })
    expect(existsSync(`${directory}/held`)).toBe(true)
    await expect(open().acquire(request('192.0.2.1'))).resolves.toBeDefined()
  })

  test('a change waits while another process holds the lock, and continues when it lets go', async () => {
    const { open, directory } = makeStore()
    const holder = execFile('sh', ['-c', HOLD, `${directory}/lock`])
    onTestFinished(() => void holder.kill('SIGKILL'))
    await new Promise((resolve) => holder.stdout?.once('data', resolve))
    const done = vi.fn()
    const waiting = open().acquire(request('192.0.2.1')).finally(done)
    await new Promise((resolve) => setImmediate(resolve))
    expect(done).not.toHaveBeenCalled()
    expect(readdirSync(`${directory}/subnets`)).toEqual([])
    holder.stdin?.end()
    await expect(waiting).resolves.toBeDefined()
  })
})

test('a store below /proc fails instead of hanging', async () => {
  const store = new FileStore('/proc/sys', { clock: new VirtualClock(), log: silentLog, random: seededRandom(1) })
  await expect(store.acquire(request('192.0.2.1'))).rejects.toMatchObject({ code: 'store-unreadable' })
})

test("the name of a host stands beside flannel's value, and a malformed one costs no lease", async () => {
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/config`, CONFIG)
  const open = (hostName: string) =>
    new FileStore(directory, { clock: new VirtualClock(), log: silentLog, random: seededRandom(1), hostName })
  await open('db1').acquire(request('192.0.2.1', '10.244.1.0/24'))
  await open('\u001b[2J').acquire(request('192.0.2.2', '10.244.2.0/24'))
  expect(readFileSync(`${directory}/subnets/10.244.1.0-24`, 'utf8').split('\n')[0]).not.toContain('db1')
  const store = open('web1')
  const { news, stop } = collectNews(store)
  await expect.poll(() => subnetsOf(news.at(-1))).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
  await stop()
  expect([...store.hostNames!.values()]).toEqual(['db1'])
})

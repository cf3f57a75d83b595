// The registry of a host's daemons: numbers, claims, stale records, and the daemon that a command selects. All instances
// run in this process: two opens of a lock exclude each other as two processes do.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { holdFileLock } from '../../../../src/base/file-lock.ts'
import { OwnInstance } from '../../../../src/daemon/own-instance.ts'
import { networkNamespaceOf } from '../../../../src/host/process.ts'
import {
  type InstanceFiles,
  inUseBy,
  listInstances,
  type NetworkResources,
  readRecords,
  selectDaemon,
  staleRecords,
  sweepRegistry,
} from '../../../../src/model/instances/registry.ts'
import { remedyMatching } from '../../../support/commands/remedy-steps.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const VXLAN: NetworkResources = {
  devices: ['flannel.1'],
  networks: ['10.244.0.0/16', 'fd00:1::/48'],
  tunnel: { dataplane: 'userspace', addresses: ['192.0.2.1'], port: 8472 },
}
const OTHER: NetworkResources = {
  devices: ['flannel.2'],
  networks: ['10.245.0.0/16'],
  tunnel: { dataplane: 'userspace', addresses: ['192.0.2.1'], port: 4789 },
}
const IDENTITY = { publicIp: '192.0.2.1', store: 'file:/run/store' }

const OWN = networkNamespaceOf('self')
const record = (pid: number, more = {}) =>
  `${JSON.stringify({ pid, stateDirectory: '/state/x', subnetFile: '/x', place: null, ...more })}\n`

let directory: string
beforeEach(() => {
  directory = `${temporaryDirectory()}/registry`
  mkdirSync(directory)
})

async function register(name: string, more: Partial<InstanceFiles> = {}): Promise<OwnInstance> {
  const files = { stateDirectory: `/state/${name}`, subnetFile: `/run/${name}.env`, ...more }
  const instance = new OwnInstance(files, new RecordingLog(), directory)
  onTestFinished(() => instance.unregister())
  await instance.register()
  return instance
}

test('the first daemon of a host has number 1, the next ones follow, and a number that was given up is taken again', async () => {
  const first = await register('a')
  const second = await register('b')
  const third = await register('c')
  expect([first, second, third].map(({ number }) => number)).toEqual([1, 2, 3])
  second.unregister()
  expect((await listInstances(directory)).map(({ number, stateDirectory }) => [number, stateDirectory])).toEqual([
    [1, '/state/a'],
    [3, '/state/c'],
  ])
  expect((await register('d')).number).toBe(2)
  expect((await first.others()).map(({ stateDirectory }) => stateDirectory)).toEqual(['/state/d', '/state/c'])
})

test('daemons of another network namespace have separate numbers', async () => {
  writeFileSync(`${directory}/1-1`, '{"pid":1}\n')
  expect((await register('a')).number).toBe(1)
  expect(await listInstances(directory)).toHaveLength(1)
})

test.each([
  ['subnetFile', '--subnet-file'],
  ['dockerOptsFile', '--docker-opts-file'],
  ['apiSocket', '--api-socket'],
])('a second daemon with the same %s does not start, and the error names the first', async (name, flag) => {
  await register('a', { [name]: '/run/shared' })
  await expect(register('b', { [name]: '/run/../run/shared' })).rejects.toMatchObject({
    code: 'device-busy',
    message: expect.stringContaining(
      `/run/shared is written by another daemon on this host (pid ${process.pid}, --state-dir /state/a)`,
    ),
    remedy: expect.stringContaining(flag),
  })
})

test.each([
  ['a device', { devices: ['flannel.1'] }, 'device-busy', /^flannel\.1 is used by .*\/state\/a/],
  ['a port', { tunnel: VXLAN.tunnel }, 'port-busy', /^UDP 192\.0\.2\.1:8472 is used by/],
  ['a network', { networks: ['10.244.128.0/17'] }, 'network-overlap', /10\.244\.128\.0\/17 overlaps 10\.244\.0\.0\/16/],
  ['an IPv6 network', { networks: ['fd00:1::/56'] }, 'network-overlap', /fd00:1::\/56 overlaps fd00:1::\/48/],
])('two daemons cannot have %s in common', async (_, resources, code, words) => {
  const first = await register('a')
  const second = await register('b')
  await first.claimResources(VXLAN)
  const claim = second.claimResources({ ...OTHER, ...resources })
  await expect(claim).rejects.toMatchObject({ code, message: expect.stringMatching(words) })
  await second.claimResources(OTHER)
})

test('another address may have the port; so may two kernel dataplanes, which share its socket', async () => {
  const first = await register('a')
  const second = await register('b')
  const third = await register('c')
  const kernel = { dataplane: 'kernel', addresses: ['192.0.2.1'], port: 8472 }
  await first.claimResources({ ...VXLAN, tunnel: kernel })
  await second.claimResources({ ...OTHER, tunnel: kernel })
  const elsewhere = { dataplane: 'userspace', addresses: ['192.0.2.9'], port: 8472 }
  await third.claimResources({ devices: ['flannel.3'], networks: ['10.246.0.0/16'], tunnel: elsewhere })
  const tunnels = (await listInstances(directory)).map(({ resources }) => resources?.tunnel)
  expect(tunnels).toEqual([kernel, kernel, elsewhere])
})

test('a later claim of a daemon replaces its earlier one', async () => {
  const only = await register('a')
  await only.claimResources(VXLAN)
  await only.claimResources(OTHER)
  await only.claimResources(VXLAN)
  expect((await listInstances(directory)).map(({ resources }) => resources)).toEqual([VXLAN])
})

test('where the registry cannot be written a daemon runs as if it were alone, and a warning is logged', async () => {
  const log = new RecordingLog()
  writeFileSync(join(directory, 'file'), '')
  for (const unwritable of ['/proc/none', join(directory, 'file', 'registry')]) {
    const instance = new OwnInstance({ stateDirectory: '/state/a', subnetFile: '/run/a.env' }, log, unwritable)
    await instance.register()
    await instance.claimResources(VXLAN)
    await instance.claimIdentity(IDENTITY)
    expect([instance.number, instance.isRegistered]).toEqual([1, false])
  }
  expect(log.of('registry-unwritable')).toHaveLength(2)
})

test('a record has the names that the daemons of other versions read', async () => {
  const first = await register('a')
  await first.claimResources(VXLAN)
  const [name] = readdirSync(directory).filter((one) => one !== 'lock')
  expect(JSON.parse(readFileSync(join(directory, name!), 'utf8'))).toMatchObject({ identities: [], place: VXLAN })
})

describe('an identity', () => {
  test('of another daemon is refused, with its pid', async () => {
    const first = await register('a')
    const second = await register('b')
    await first.claimIdentity(IDENTITY)
    await expect(second.claimIdentity(IDENTITY, 0)).rejects.toMatchObject({
      code: 'device-busy',
      message: `another daemon on this host (pid ${process.pid}) has the address 192.0.2.1 in file:/run/store`,
      remedy: expect.stringContaining('--public-ip'),
    })
  })

  test('differs with another address, or in another store', async () => {
    const first = await register('a')
    const second = await register('b')
    await first.claimIdentity(IDENTITY)
    await second.claimIdentity({ ...IDENTITY, publicIp: '192.0.2.2' }, 0)
    await second.claimIdentity({ ...IDENTITY, store: 'file:/run/other' }, 0)
  })

  test('is free again when its daemon dies, however it does, in whatever network namespace', async () => {
    const path = join(directory, '1-1')
    writeFileSync(path, record(1, { identities: [IDENTITY] }))
    const holder = spawn('flock', ['--no-fork', path, 'sleep', '60'], { stdio: 'ignore' })
    onTestFinished(() => void holder.kill('SIGKILL'))
    await expect.poll(() => spawnSync('flock', ['--nonblock', path, 'true']).status).toBe(1)
    const own = await register('a')
    await expect(own.claimIdentity(IDENTITY, 0)).rejects.toThrow('pid 1')
    holder.kill('SIGKILL')
    await once(holder, 'close')
    await own.claimIdentity(IDENTITY, 0)
  })

  test('is waited for while its daemon stops', async () => {
    const first = await register('a')
    const second = await register('b')
    await first.claimIdentity(IDENTITY)
    setTimeout(() => first.unregister(), 100)
    await second.claimIdentity(IDENTITY)
  })

  test('stays with its daemon when a move is tried again, or leads back', async () => {
    const own = await register('a')
    for (const last of [1, 2, 2, 1]) await own.claimIdentity({ ...IDENTITY, publicIp: `192.0.2.${last}` })
    const other = await register('b')
    await expect(other.claimIdentity(IDENTITY, 0)).rejects.toMatchObject({ code: 'device-busy' })
    own.unregister()
    other.unregister()
    expect(readdirSync(directory)).toEqual(['lock'])
  })
})

describe('a record', () => {
  test('whose lock is held belongs to a running daemon, one whose lock is free is stale', async () => {
    writeFileSync(`${directory}/${OWN}-1`, record(4194304))
    const release = await holdFileLock(`${directory}/${OWN}-2`, 0)
    onTestFinished(() => release?.())
    writeFileSync(`${directory}/${OWN}-2`, record(process.pid))
    expect((await listInstances(directory)).map(({ pid, number }) => [pid, number])).toEqual([[process.pid, 2]])
    expect(await staleRecords(directory)).toEqual([`${directory}/${OWN}-1`])
  })

  test('of a daemon that has ended since its lock was tried is left out', async () => {
    const release = await holdFileLock(`${directory}/${OWN}-1`, 0)
    onTestFinished(() => release?.())
    writeFileSync(`${directory}/${OWN}-1`, record(spawnSync('true').pid))
    expect([await listInstances(directory), await staleRecords(directory)]).toEqual([[], []])
  })

  test('that is being written counts as a daemon with unknown resources', async () => {
    const release = await holdFileLock(`${directory}/${OWN}-1`, 0)
    onTestFinished(() => release?.())
    expect(inUseBy(await listInstances(directory))).toBeNull()
    expect(await selectDaemon('/state/none', directory)).toMatchObject({ stateDirectory: '/state/none', notice: '' })
  })

  test('does not exist where no daemon ever ran', async () => {
    rmdirSync(directory)
    expect([await readRecords(directory), await staleRecords(directory)]).toEqual([[], []])
  })

  test('of a killed daemon is removed when the next one starts; a daemon that stops removes its own', async () => {
    writeFileSync(`${directory}/1-1`, record(4194304))
    const first = await register('a')
    const second = await register('b')
    expect(readdirSync(directory).sort()).toEqual([`${OWN}-1`, `${OWN}-2`, 'lock'])
    first.unregister()
    second.unregister()
    expect(readdirSync(directory)).toEqual(['lock'])
  })
})

test('what is in use is known when every daemon has recorded it', async () => {
  const first = await register('a')
  const second = await register('b')
  await first.claimResources({ devices: ['flannel.1'], networks: ['10.244.0.0/16', 'fd00:1::/48'], tunnel: null })
  expect(inUseBy(await listInstances(directory))).toBeNull()
  await second.claimResources({ devices: ['flannel.2'], networks: ['10.245.0.0/16'], tunnel: null })
  const inUse = inUseBy(await listInstances(directory))!
  expect([...inUse.instances, ...inUse.devices]).toEqual([1, 2, 'flannel.1', 'flannel.2'])
  expect(inUse.networks).toHaveLength(3)
})

describe('a command', () => {
  test('selects the daemon of the usual directory, and names the others', async () => {
    await register('a')
    await register('b')
    expect(await selectDaemon('/state/b', directory)).toEqual({
      stateDirectory: '/state/b',
      subnetFile: '/run/b.env',
      notice: 'also running on this host: --state-dir /state/a',
    })
  })

  test('selects the only daemon that runs, unless the usual directory exists', async () => {
    await register('a')
    expect(await selectDaemon('/state/none', directory)).toMatchObject({ stateDirectory: '/state/a', notice: '' })
    const usual = temporaryDirectory()
    expect(await selectDaemon(usual, directory)).toMatchObject({ stateDirectory: usual, subnetFile: null })
  })

  test('refuses to choose among several daemons', async () => {
    await register('a')
    await register('b')
    await expect(selectDaemon('/state/none', directory)).rejects.toMatchObject({
      code: 'usage',
      remedy: remedyMatching('--state-dir /state/a, or --state-dir /state/b'),
    })
  })
})

describe('a sweep', () => {
  test('removes records of dead daemons, not those of one that runs; without any the directory goes', async () => {
    rmdirSync(directory)
    const instance = await register('a')
    const own = readdirSync(directory)
    writeFileSync(`${directory}/1-1`, '{"pid":4194304}\n')
    await sweepRegistry(directory)
    expect(readdirSync(directory)).toEqual(own)
    instance.unregister()
    expect(readdirSync(directory)).toEqual(['lock'])
    await sweepRegistry(directory)
    expect(existsSync(directory)).toBe(false)
    await sweepRegistry(directory)
  })

  test('removes nothing while a daemon makes a claim, nor files that are not ours', async () => {
    const release = await holdFileLock(`${directory}/lock`, 0)
    await sweepRegistry(directory)
    expect(readdirSync(directory)).toEqual(['lock'])
    release!()
    writeFileSync(`${directory}/notes`, 'of the operator')
    await sweepRegistry(directory)
    expect(readdirSync(directory)).toEqual(['lock', 'notes'])
  })
})

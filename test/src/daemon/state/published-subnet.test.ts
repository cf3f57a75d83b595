// Docker options beside subnet.env: both say the same subnet, or there are no options.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { FlanneletteError } from '../../../../src/base/errors.ts'
import { publishedFiles } from '../../../../src/daemon/state/published-subnet.ts'
import {
  closeGate,
  FakeHostWork,
  healthOf,
  makeHost,
  RESYNC_MS,
  reassignSubnet,
  started,
} from '../../../support/host/agent-host.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

const OLD = 'DOCKER_OPTS=" --bip=10.244.77.1/24 --ip-masq=true --mtu=1450"\n'

/** A host, and how a node on it is told where Docker options go. */
function dockerHost(config?: string | null) {
  const host = makeHost(config)
  const path = `${host.directory}/run/docker_opts.env`
  const options = () => (existsSync(path) ? readFileSync(path, 'utf8') : null)
  const leave = (text: string, file = path) => {
    mkdirSync(`${host.directory}/run`, { recursive: true })
    writeFileSync(file, text)
  }
  return { host, wanted: { dockerOptsFile: path }, options, leave }
}

/** First host address and length, as both files have it. */
const subnetIn = (text: string | null) => /(?:FLANNEL_SUBNET=|--bip=)([\d.]+\/\d+)/.exec(text ?? '')?.[1]

describe('a start', () => {
  test('writes both of one subnet before it is ready; engine and node do not both masquerade', async () => {
    const { host, wanted, options } = dockerHost()
    await started(host, { ...wanted, ipMasq: true })
    expect(subnetIn(options())).toBe(subnetIn(host.env()))
    expect(options()).toContain('--ip-masq=false')
    expect(options()).toContain('DOCKER_OPT_MTU="--mtu=1450"\n')
  })

  test('removes options that are not those of subnet.env before it asks the store', async () => {
    const { host, wanted, options, leave } = dockerHost(null)
    leave(OLD)
    const { agent } = host.boot(wanted)
    agent.start().catch(() => {})
    await settle()
    expect([agent.state, options()]).toEqual(['starting', null])
    expect(host.log.of('subnet-file-stale')).toHaveLength(1)
  })

  test('that gets another subnet has options of that one, and none of the old one while it waits', async () => {
    const { host, wanted, options } = dockerHost()
    const first = await started(host, wanted)
    const before = options()
    await first.agent.stop('keep')
    expect(options()).toBe(before)
    reassignSubnet(host, first.agent)
    const hostWork = new FakeHostWork()
    const open = closeGate(hostWork)
    const starting = host.boot({ ...wanted, hostWork }).agent.start()
    await settle()
    expect([options(), host.env()]).toEqual([null, null])
    open()
    await starting
    expect(options()).not.toBe(before)
    expect(subnetIn(options())).toBe(subnetIn(host.env()))
  })

  test('with the same subnet leaves the same bytes', async () => {
    const { host, wanted, options } = dockerHost()
    const first = await started(host, wanted)
    const before = [options(), host.env()]
    const files = [wanted.dockerOptsFile, host.subnetFile].map((path) => statSync(path).ino)
    await first.agent.stop('keep')
    await started(host, wanted)
    expect([options(), host.env()]).toEqual(before)
    // Not written again: a restart must succeed on a full disk.
    expect([wanted.dockerOptsFile, host.subnetFile].map((path) => statSync(path).ino)).toEqual(files)
    expect(host.log.of('subnet-file-stale')).toEqual([])
  })

  test.each([
    ['--subnet-file', 'a directory', { subnetFile: '/tmp' }],
    ['--subnet-file', 'where nothing can be made', { subnetFile: '/proc/none/subnet.env' }],
    ['--docker-opts-file', 'a directory', { dockerOptsFile: '/tmp' }],
  ])(
    'whose %s is %s ends before the store knows of it, also while the store is unreachable',
    async (flag, _, files) => {
      const host = makeHost()
      const { agent, backend } = host.boot(files)
      const failure = { code: 'usage', exitCode: 2, oneLine: expect.stringContaining(`different path with ${flag}`) }
      await expect(agent.start()).rejects.toMatchObject(failure)
      expect([host.shared.leases(), backend.local, host.env()]).toEqual([[], null, null])
      host.shared.setOutage('away')
      await expect(host.boot({ ...files }).agent.start()).rejects.toMatchObject(failure)
    },
  )

  test('that cannot write one of them leaves neither, and names the flag', async () => {
    const { host, wanted, options, leave } = dockerHost()
    leave('')
    const inFile = { dockerOptsFile: `${wanted.dockerOptsFile}/x` }
    const error = await started(host, inFile).catch((one: FlanneletteError) => one.oneLine)
    expect(error).toMatch(/cannot be written.*--docker-opts-file/)
    expect(host.env()).toBeNull()
    const envInFile = { ...wanted, subnetFile: `${wanted.dockerOptsFile}/x` }
    await expect(started(host, envInFile)).rejects.toThrow(/cannot be written/)
    expect(options()).toBeNull()
  })
})

test('a lost lease removes both', async () => {
  const { host, wanted, options } = dockerHost()
  const { agent } = await started(host, wanted)
  reassignSubnet(host, agent)
  await agent.lost
  expect([options(), host.env()]).toEqual([null, null])
})

test('a stop with removal removes both', async () => {
  const { host, wanted, options } = dockerHost()
  const { agent } = await started(host, wanted)
  await agent.stop('remove')
  expect([options(), host.env()]).toEqual([null, null])
})

test('cleanup takes options that were made from subnet.env, and no others', async () => {
  const { host, wanted, leave } = dockerHost()
  await started(host, wanted)
  const files = { subnetFile: host.subnetFile, ...wanted }
  expect(publishedFiles(files)).toEqual([wanted.dockerOptsFile, host.subnetFile])
  leave(OLD)
  expect(publishedFiles(files)).toEqual([host.subnetFile])
})

test.each([
  ['a list of networks', '10.9.0.0/16,10.244.0.0/16', 0],
  ['an unreadable network', 'x', 1],
])('a start keeps the subnet of a subnet.env with %s', async (_, networks, warnings) => {
  const { host, leave } = dockerHost()
  leave(`FLANNEL_NETWORK=${networks}\nFLANNEL_SUBNET=10.244.177.1/24\n`, host.subnetFile)
  await started(host)
  expect([subnetIn(host.env()), host.log.of('subnet-file-stale').length]).toEqual(['10.244.177.1/24', warnings])
})

describe.each(['subnet.env', 'docker_opts.env'])('%s of a running node', (name) => {
  async function published() {
    const { host, wanted } = dockerHost()
    return { host, path: `${host.directory}/run/${name}`, ...(await started(host, wanted)) }
  }

  test.each<[string, (path: string) => void]>([
    ['deleted', (path) => rmSync(path)],
    ['emptied', (path) => writeFileSync(path, '')],
    ['altered', (path) => writeFileSync(path, readFileSync(path, 'utf8').replace('1450', '1451'))],
    ['removed with its directory', (path) => rmSync(dirname(path), { recursive: true })],
  ])('is %s: not ready until the next resync restores it, with one line', async (_, damage) => {
    const { host, path, agent, status } = await published()
    const text = readFileSync(path, 'utf8')
    damage(path)
    expect(healthOf(agent).ready).toBe(false)
    expect(status().conditions?.find(({ subject }) => subject === path)?.code).toBe('published-file-wrong')
    await host.clock.advance(RESYNC_MS)
    expect([readFileSync(path, 'utf8'), agent.state]).toEqual([text, 'ready'])
    await host.clock.advance(RESYNC_MS)
    expect(host.log.of('published-file-restored')).toHaveLength(1)
  })

  test('is not restored over a directory, and at once on request when that is gone', async () => {
    const { host, path, agent, status } = await published()
    rmSync(path)
    mkdirSync(path)
    await host.clock.advance(RESYNC_MS)
    expect(status().conditions?.[0]?.remedy).toContain('cannot be written: it is a directory')
    rmSync(path, { recursive: true })
    agent.resync()
    await host.clock.advance(0)
    expect(agent.state).toBe('ready')
  })

  test('is left to a successor, and restored when that fails', async () => {
    const { host, path, agent } = await published()
    await agent.pause()
    writeFileSync(path, 'other')
    await host.clock.advance(RESYNC_MS)
    expect([readFileSync(path, 'utf8'), agent.state]).toEqual(['other', 'ready'])
    agent.resume()
    await host.clock.advance(0)
    expect(readFileSync(path, 'utf8')).toContain('1450')
  })
})

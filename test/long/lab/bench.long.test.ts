// `flannelette bench` with one short round. Its figures prove function only.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { expect, onTestFinished, test } from 'vitest'
import { postgresProgram } from '../../../src/bench/applications/postgres.ts'
import { CONTESTANTS, openInLab } from '../../../src/bench/contestants.ts'
import { onLimitedLink } from '../../../src/bench/lab-path.ts'
import { APPLICATION_LOADS, CLIENT_LOADS, MEASURES, type MeasureName } from '../../../src/bench/measures.ts'
import type { BenchResult } from '../../../src/bench/result.ts'
import { attempt, isInstalled, run } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { existingNamespaces } from '../../../src/learn/lab/lifecycle.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { oneBenchmarkAtATime } from '../../support/lab/one-benchmark.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const validate = new Ajv2020().compile(JSON.parse(textOf('docs/bench.schema.json')))
const command = (line: string) => flannelette('bench', ...line.split(' '))
const leftOver = () => ['bench1', 'bench2', 'bench3'].flatMap((name) => existingNamespaces(name))

/** A load takes every core that it may use for the length of a round, and these tests need no figure. */
const LAST_CPU = /^Cpus_allowed_list:.*?(\d+)$/m.exec(readFileSync('/proc/self/status', 'latin1'))![1]!

oneBenchmarkAtATime()

async function bench(line: string) {
  const argv = ['taskset', '--cpu-list', LAST_CPU, ...command(`--rounds 1 -t 1 --no-save --json ${line}`)]
  const { stdout, stderr, exitCode } = await attempt(argv, { timeoutMs: 240_000 })
  expect(stdout, stderr).not.toBe('')
  const result: BenchResult = JSON.parse(stdout)
  expect(validate(result), JSON.stringify(validate.errors)).toBe(true)
  expect(exitCode).toBe(Math.sign(result.failures.length))
  expect(leftOver()).toEqual([])
  return result
}

function expectMeasured({ entries, failures }: BenchResult, count: number, names: readonly MeasureName[]): void {
  expect(failures).toEqual([])
  expect(entries).toHaveLength(count)
  for (const { measures } of entries) {
    for (const name of names) expect(measures[name]?.[MEASURES[name].figure]?.median, name).toBeGreaterThan(0)
  }
}

function start(line: string) {
  const [program = '', ...words] = command(line)
  const child = spawn(program, words)
  onTestFinished(() => void child.kill())
  return child
}

test('each kind of load runs over IPv6 with MTU 9000', async () => {
  const names = ['tcp-64', 'tcp-both', 'tcp-busy', 'udp-flows', 'rtt-cubic', 'rtt-64', 'connections'] as const
  const result = await bench(`--contestant ours --family ipv6 --mtu 9000 --measure ${names}`)
  expectMeasured(result, 1, names)
  const { links, measures } = result.entries[0]!
  expect(links).toMatchObject(Array(2).fill({ mtuBytes: 9000, offloads: { 'tx-checksumming': false } }))
  expect(measures['tcp-64']).toHaveProperty('drops')
  for (const figure of ['cpuPerGbit', 'daemonCpuPerGbit', 'packetsPerCall'] as const) {
    expect(measures['tcp-64']?.[figure]?.median, figure).toBeGreaterThan(0)
  }
})

test('each application has a rate and a latency, over both families', async (context) => {
  if (!['nginx', 'wrk', 'redis-server'].every(isInstalled)) context.skip('nginx, wrk or redis is not installed')
  const result = await bench('--contestant to-kernel --family all --congestion cubic --measure apps')
  expectMeasured(result, 2, APPLICATION_LOADS)
  expect(result.congestion).toBe('cubic')
  for (const { measures } of result.entries) {
    for (const name of APPLICATION_LOADS) expect(measures[name]?.p99?.median, name).toBeGreaterThan(0)
    expect(measures['http-gigabit']?.requestsPerSecond?.median).toBeLessThan(1e9 / 8 / 100_000)
  }
})

test('each load of few clients has a rate, and no database is left', async (context) => {
  const programs = ['nginx', 'wrk', 'redis-server', postgresProgram('postgres')]
  if (!programs.every(isInstalled)) context.skip('nginx, wrk, redis or PostgreSQL is not installed')
  const result = await bench(
    '--contestant to-kernel --measure clients,tcp-gigabit,tcp-100mbit,ssh-100mbit,http-100mbit',
  )
  expectMeasured(result, 1, [...CLIENT_LOADS, 'tcp-gigabit', 'tcp-100mbit', 'ssh-100mbit', 'http-100mbit'])
  expect(readdirSync(tmpdir()).filter((name) => name.startsWith('flannelette-postgres-'))).toEqual([])
})

test('requests beside downloads on a slow card have a rate and a latency', async (context) => {
  if (!['nginx', 'wrk'].every(isInstalled)) context.skip('nginx or wrk is not installed')
  const result = await bench('--measure beside-100mbit')
  const lack = result.failures.find((failure) => failure.includes('has no htb qdisc'))
  if (lack !== undefined) context.skip(`not applicable: ${lack}`)
  expectMeasured(result, 2, ['beside-100mbit'])
  for (const { measures } of result.entries) {
    expect(measures['beside-100mbit']?.p99?.median).toBeGreaterThan(0)
    expect(measures['beside-100mbit']?.gbitPerSecond?.median).toBeLessThan(0.1)
  }
})

test('both ends use the chosen congestion control, and the limit of the link ends with its load', async ({
  signal,
}) => {
  const setting = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500, congestion: 'reno' } as const
  const path = await openInLab('bench1', CONTESTANTS.kernel, setting, signal)
  onTestFinished(async () => void (await path.close()))
  await path.respond('iperf3-0')
  const transfer = ['iperf3', '-c', path.address, '-p', '5301', '-n', '1M', '--json']
  const { end } = JSON.parse(await run(transfer, { namespace: path.namespace }))
  expect(end).toMatchObject({ sender_tcp_congestion: 'reno', receiver_tcp_congestion: 'reno' })
  const qdiscs = () => Promise.all(path.lab!.hostNamespaces.map((namespace) => run(['tc', 'qdisc'], { namespace })))
  const before = await qdiscs()
  expect(await onLimitedLink(path.lab!, 'gigabit', qdiscs)).toEqual(
    Array(2).fill(expect.stringContaining('rate 1Gbit')),
  )
  await expect(onLimitedLink(path.lab!, 'gigabit', () => Promise.reject(new Error('failed')))).rejects.toThrow('failed')
  expect(await qdiscs()).toEqual(before)
})

test.for(['kernel', 'ours'] as const)('the hosts of %s masquerade, and track the load', async (name, { signal }) => {
  const path = await openInLab(
    'bench1',
    CONTESTANTS[name],
    { underlay: 'wire', family: 'ipv4', mtuBytes: 1500 },
    signal,
  )
  onTestFinished(async () => void (await path.close()))
  await run(['ping', '-c1', path.address], { namespace: path.namespace })
  for (const namespace of path.lab!.hostNamespaces) {
    expect(await run(['iptables-save', '-t', 'nat'], { namespace })).toContain('MASQUERADE')
    expect(await run(['conntrack', '-L', '-p', 'icmp'], { namespace })).toContain(`dst=${path.address} `)
  }
})

test('a contestant that does not start is reported; the files of the others can be compared', async () => {
  const directory = mkdtempSync(`${tmpdir()}/flx-bench-`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const { failures } = await bench(`--contestant kernel --variant wrong=--workers=many --save ${directory}/a`)
  expect(failures).toEqual([expect.stringMatching(/start of wrong: .*workers/)])
  for (const ending of ['md', 'svg'])
    expect(readFileSync(`${directory}/a.${ending}`, 'utf8')).toContain('TCP, 1 stream')
  const compared = JSON.parse(await run(command(`compare ${directory}/a.json ${directory}/a.json --json`)))
  expect(compared).toMatchObject({ version: 1, rows: [{ contestant: 'kernel', ratio: { median: 1 } }] })
})

test('peers carry the load and have a version, and the CPU time of the backend wireguard includes its program', async (context) => {
  if (!['nebula', 'wireguard-go', 'wg'].every(isInstalled)) context.skip('nebula or wireguard-go is not installed')
  const result = await bench('--contestant wireguard --peer nebula,wireguard-go')
  expectMeasured(result, 3, ['tcp'])
  for (const { about } of result.entries.slice(1)) expect(about).toMatch(/\d\.\d.*encrypts/)
  for (const { measures } of result.entries) expect(measures.tcp?.daemonCpuPerGbit?.median).toBeGreaterThan(0.1)
})

test('Open vSwitch carries the load over the same link as the others', async (context) => {
  if (!isInstalled('ovs-vswitchd')) context.skip('Open vSwitch is not installed')
  const result = await bench('--contestant ipip --peer ovs --measure tcp,udp-64')
  expectMeasured(result, 2, ['tcp', 'udp-64'])
  const [ipip, ovs] = result.entries
  expect(ovs).toMatchObject({ about: expect.stringMatching(/^ovs \d\.\d/), links: ipip!.links })
  expect(ovs!.measures.tcp?.daemonCpuPerGbit?.median).toBeGreaterThan(0.1)
})

test('sockperf and the search for a rate without loss have results', async (context) => {
  if (!isInstalled('sockperf')) context.skip('sockperf is not installed')
  expectMeasured(await bench('--contestant bare --measure sockperf,udp-lossless'), 1, ['sockperf', 'udp-lossless'])
})

test('the short set runs in labs, and ends with its sentence', async () => {
  const stdout = await run(command('--measure short --rounds 1 --no-save'), { timeoutMs: 240_000 })
  expect(stdout).toMatch(/round trip under load.*\n\nflannelette carries .* of the kernel's VXLAN.*\n$/)
})

test('Ctrl-C during a round removes the labs', async () => {
  const child = start('--contestant ours --no-save -t 60')
  const clients = async () => (await attempt(['ip', 'netns', 'pids', 'flannelette-bench1-pod1.1'])).stdout
  await expect.poll(() => Lab.open('bench1').pods, { timeout: 60_000 }).toHaveLength(2)
  await expect.poll(clients, { timeout: 60_000 }).not.toBe('')
  child.kill('SIGINT')
  expect(await once(child, 'exit')).toEqual([130, null])
  expect(leftOver()).toEqual([])
})

// What a run plans, the order of its rounds, and what it refuses before it starts.
import { writeFileSync } from 'node:fs'
import { afterEach, expect, test, vi } from 'vitest'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { labsThatFit, type OpenContestant } from '../../../src/bench/contestants.ts'
import { MEASURES } from '../../../src/bench/measures.ts'
import { type PlannedEntry, planBench, selectMeasures } from '../../../src/bench/plan.ts'
import { runBench } from '../../../src/bench/run.ts'
import { SHORT_MEASURES } from '../../../src/bench/schedule.ts'
import { runMain } from '../../support/commands/command-line.ts'
import { temporaryPath } from '../../support/host/this-process.ts'

afterEach(() => void vi.restoreAllMocks().unstubAllEnvs())

/** Makes these programs, which do nothing, the only ones in PATH. */
function installOnly(...programs: string[]): void {
  const directory = temporaryPath()
  for (const program of programs) writeFileSync(`${directory}/${program}`, '#!/bin/sh\n', { mode: 0o755 })
}

test('the standard set measures a build and a peer beside kernel and ours, with the kernel as the baseline', () => {
  const plan = planBench({ peer: [{ name: 'ovs', program: 'ovs-vswitchd' }], build: { old: { about: '' } } })
  const having = (setting, measure) =>
    plan.get(setting)!.flatMap((entry) => (entry.measures.includes(measure) ? [entry.contestant] : []))
  expect([...plan.values()].map(([first]) => first?.contestant)).toEqual(['kernel', 'kernel', 'kernel'])
  expect(having('wire', 'tcp')).toEqual(plan.get('wire')!.map(({ contestant }) => contestant))
  expect(having('wire', 'udp-64')).toEqual(['kernel', 'ours', 'old', 'ovs'])
  expect(having('wire', 'rtt-64')).toEqual(['kernel', 'ours', 'old'])
  expect(having('wire', 'tcp-busy')).toEqual(['kernel', 'ours', 'realtime'])
  expect(having('uso', 'tcp')).toEqual(['kernel', 'ours'])
})

test('the standard set does not need wireguard-go', () => {
  vi.stubEnv('PATH', '/nowhere')
  const names = planBench({})
    .get('wire')!
    .map(({ contestant }) => contestant)
  expect(names).toContain('ipip')
  expect(names).not.toContain('wireguard')
})

test.each([{}, { measure: 'all' } as const])('%j leaves out an application that is missing, and says so', (flags) => {
  installOnly('nginx', 'wrk', 'ping')
  const warn = vi.fn()
  const [kernel] = planBench(flags, warn).get('wire')!
  expect(kernel!.measures).toContain('http-100k')
  expect(kernel!.measures).not.toContain('redis')
  expect(warn).toHaveBeenCalledExactlyOnceWith(
    expect.stringMatching(/measure redis, .*install redis-server redis-tools/),
  )
})

test('the standard set neither runs nor mentions the load of a slow card', () => {
  installOnly('nginx', 'wrk')
  const planned = [...planBench({}).values()].flat().flatMap(({ measures }) => measures)
  expect(planned).toContain('beside-4')
  expect(planned).not.toContain('beside-100mbit')

  installOnly()
  const warn = vi.fn()
  planBench({}, warn)
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('beside-4'))
  expect(warn).not.toHaveBeenCalledWith(expect.stringContaining('beside-100mbit'))
})

test("the load of a slow card runs when it is named, with the kernel's VXLAN as the baseline", () => {
  installOnly('nginx', 'wrk')
  expect(planBench({ measure: ['beside-100mbit'] }).get('wire')).toMatchObject([
    { contestant: 'kernel', measures: ['beside-100mbit'] },
    { contestant: 'ours', measures: ['beside-100mbit'] },
  ])
})

test('all measures between two hosts are those that need no lab', () => {
  installOnly('nginx', 'wrk', 'ping')
  const measures = selectMeasures('all', false, () => {})
  expect(measures).toContain('tcp-ping')
  expect(measures).not.toContain('http-100k')
})

test('all measures include the load of a slow card', () => {
  installOnly('nginx', 'wrk')
  expect(selectMeasures('all', true, () => {})).toContain('beside-100mbit')
})

test('a selection is a cross product, without what IPv6 cannot do', () => {
  const plan = planBench({ contestant: ['udp', 'ours'], measure: ['sockperf'], family: ['ipv4', 'ipv6'], mtu: [9000] })
  expect(
    [...plan].flatMap(([name, entries]) => entries.map((one) => `${name}: ${one.contestant} ${one.measures}`)),
  ).toEqual(['wire, MTU 9000: udp sockperf', 'wire, MTU 9000: ours sockperf', 'wire, IPv6, MTU 9000: ours rtt'])
})

/** Measures `tcp` of the contestants a, b and c in three rounds. */
function runThree(close: () => Promise<void>, signal: AbortSignal, more = {}, measures = ['tcp']) {
  installOnly('iperf3')
  const planned = [...'abc'].map((address): PlannedEntry => {
    const path: OpenContestant = {
      address,
      about: '',
      links: [],
      pids: [],
      stateDirectories: [],
      respond: vi.fn(),
      features: async () => [],
      close,
    }
    return { contestant: address, measures, open: async () => path }
  })
  const options = { rounds: 3, seconds: 1, command: '', signal, progress() {}, warn() {}, ...more }
  return runBench(new Map([['wire', planned]]), options)
}

test('contestants take turns, the warm-up does not count, and a failure ends one contestant', async (context) => {
  const turns: string[] = []
  vi.spyOn(MEASURES.tcp, 'round').mockImplementation(async ({ address }) => {
    if (turns.push(address) === 7) throw new FlanneletteError('host-command', 'no route')
    return { gbitPerSecond: turns.length }
  })
  const close = vi.fn()
  const { entries, failures } = await runThree(close, context.signal)
  expect(turns.join('')).toBe('abcbcacabab')
  expect(entries.map(({ measures }) => measures.tcp?.gbitPerSecond?.rounds)).toEqual([
    [6, 8, 10],
    [4, 9, 11],
    undefined,
  ])
  expect(failures).toEqual(['wire, tcp of c, round 2: no route'])
  expect(close).toHaveBeenCalledTimes(3)
})

test('an interrupted run keeps its finished measures and its whole rounds, and reports each measure at its end', async () => {
  const stop = new AbortController()
  const events: string[] = []
  vi.spyOn(MEASURES.tcp, 'round').mockResolvedValue({ gbitPerSecond: 1 })
  vi.spyOn(MEASURES.rtt, 'round').mockImplementation(async () => {
    if (events.push('turn') === 9) stop.abort(new FlanneletteError('interrupted', 'stopped by SIGINT'))
    return { p50: 1 }
  })
  const close = vi.fn()
  const onMeasured = (name, _, { partial }) => events.push(`${name} ${partial}`)
  const result = await runThree(close, stop.signal, { onMeasured }, ['tcp', 'rtt'])
  expect(events).toEqual(['tcp true', ...Array(8).fill('turn'), 'rtt true'])
  const measures = { tcp: { gbitPerSecond: { rounds: [1, 1, 1] } }, rtt: { p50: { rounds: [1] } } }
  expect(result).toMatchObject({
    partial: true,
    failures: ['the rest of the run: stopped by SIGINT'],
    entries: Array(3).fill({ measures }),
  })
  expect(close).toHaveBeenCalledTimes(3)
})

test('with memory for two labs, the baseline takes turns with one contestant after the other', async ({ signal }) => {
  expect([200, 512, 1024].map((mebibytes) => labsThatFit(mebibytes * 2 ** 20))).toEqual([2, 2, 5])
  const events: string[] = []
  vi.spyOn(MEASURES.tcp, 'round').mockImplementation(async ({ address }) => ({ gbitPerSecond: events.push(address) }))
  const progress = (line) => line.includes('start of') && events.push(`+${line.at(-1)}`)
  async function close() {
    events.push(`-${this.address}`)
  }
  const { entries, partial } = await runThree(close, signal, { maxOpen: 2, rounds: 1, progress })
  expect(events.join(' ')).toBe('+a +b a b b a -b +c a c c a -a -c')
  expect(entries.map(({ measures }) => measures.tcp?.gbitPerSecond?.rounds.length)).toEqual([2, 1, 1])
  expect(partial).toBe(false)
})

/** Each turn of these measures moves the clock by its length and an overhead. */
function turnsTake(overheadSeconds: number, names: readonly string[]): void {
  let nowMs = 0
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  for (const name of names) {
    vi.spyOn(MEASURES[name], 'round').mockImplementation(async (_, seconds) => {
      nowMs += 1000 * (seconds + overheadSeconds)
      return {}
    })
  }
}

test.for([
  [0.15, 5],
  [1, 2],
  [4, 1],
])(
  'with %d s to start its programs, the short set ends in time with at least %d rounds',
  async ([overhead, least], { signal }) => {
    turnsTake(overhead, SHORT_MEASURES)
    const { entries } = await runThree(
      vi.fn(),
      signal,
      { set: 'short', rounds: 5, deadlineMs: 110_000 },
      SHORT_MEASURES,
    )
    expect(performance.now()).toBeLessThanOrEqual(110_000)
    const counts = SHORT_MEASURES.map((name) => entries[0].measures[name].loadAverage.rounds.length)
    expect(Math.min(...counts)).toBeGreaterThanOrEqual(least)
  },
)

test('the time left follows a machine that is slower than planned', async ({ signal }) => {
  turnsTake(3, ['tcp'])
  const lines: string[] = []
  await runThree(vi.fn(), signal, { rounds: 99, progress: (line) => lines.push(line) })
  // Half of the 20 minutes remain. The plan had 3 minutes for them.
  expect(lines.find((line) => line.endsWith('round 50'))).toMatch(/^(9|10)m/)
})

test.for([new FlanneletteError('not-permitted', 'refused'), new SyntaxError('refused')])(
  '%s in a round and in the removal of a lab leaves the other figures',
  async (error, context) => {
    vi.spyOn(MEASURES.tcp, 'round').mockResolvedValue({ gbitPerSecond: 1 }).mockRejectedValueOnce(error)
    const { entries, failures } = await runThree(vi.fn().mockRejectedValueOnce(error), context.signal)
    expect(entries.map(({ measures }) => measures.tcp?.gbitPerSecond?.median)).toEqual([undefined, 1, 1])
    expect(failures).toEqual([
      expect.stringMatching(/warm-up: .*refused/),
      expect.stringMatching(/end of a: .*refused/),
    ])
  },
)

test.each([
  ['--measure speed', 2, 'Choose from tcp,'],
  ['--measure tcp,apps', 1, 'apt-get install nginx wrk redis-server'],
  ['--congestion cubic,bbr', 2, 'one algorithm'],
  ['--rounds 0', 2, '1 to 100'],
  ['-t 300ms', 2, 'not a whole number'],
  ['--mtu 100', 2, '1400 to 9216'],
  ['--variant ours=--workers=2', 2, 'The name is taken'],
  ['--build old', 2, 'a name and a folder'],
  ['--build old=/nowhere', 2, 'no dist/src/main.js'],
  ['--build old=. --variant old=--workers=2', 2, 'both use the name "old"'],
  ['--to host:port', 2, 'a host and a port'],
  ['--to 127.0.0.1:1', 2, 'must be used together'],
  ['--secret a', 2, 'must be used together'],
  ['--to 127.0.0.1:1 --secret a --mtu 9000', 2, 'cannot be used with'],
  ['--to 127.0.0.1:1 --secret a --measure redis', 2, 'only in a lab'],
  ['--contestant udp --family ipv6', 2, 'IPv4 only'],
  ['--save /dev/null/result', 2, 'another path'],
  ['compare package.json package.json', 2, 'not a result'],
  ['compare nowhere.json package.json', 2, 'cannot read nowhere.json'],
  ['--no-save', 1, 'apt-get install iproute2 ethtool iperf3'],
])('bench %s without programs ends with %d: %s', async (line, code, text) => {
  vi.stubEnv('PATH', '/nowhere')
  expect(await runMain('bench', ...line.split(' '))).toEqual({ code, out: '', err: expect.stringContaining(text) })
})

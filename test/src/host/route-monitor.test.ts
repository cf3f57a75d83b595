// The monitor: each line is reported, and a program that fails, as when the kernel dropped messages, is started again. Its processes
// are played by an event emitter.
import { EventEmitter } from 'node:events'
import { beforeEach, expect, test, vi } from 'vitest'
import { isElsewhere, isRoute, sharedMonitor } from '../../../src/host/route-monitor.ts'
import { prefixes } from '../../support/host/peer-lease.ts'

class Program extends EventEmitter {
  readonly stdout = new EventEmitter()
  readonly stderr = new EventEmitter()
  killed = false
  unref() {}
  kill() {
    this.killed = true
  }
}

const programs = vi.hoisted(() => [] as Program[])
const kernel = vi.hoisted(() => ({ hasMemory: true }))
vi.mock('node:child_process', () => ({
  spawnSync: () => ({ stdout: '--pdeathsig' }),
  spawn: () => {
    if (!kernel.hasMemory) throw new Error('spawn ENOMEM')
    const program = new Program()
    programs.push(program)
    return program
  },
}))

beforeEach(() => {
  programs.length = 0
  kernel.hasMemory = true
  vi.useFakeTimers()
  return () => vi.useRealTimers()
})

function monitored(concerns?: (line: string) => boolean) {
  let times = 0
  const monitor = sharedMonitor(['link'])(() => times++, concerns)
  return { monitor, times: () => times }
}

test('every line is reported', () => {
  const { times } = monitored()
  programs[0]?.stdout.emit('data', '2: eth0: <UP>\n')
  programs[0]?.stdout.emit('data', 'Deleted 2: eth0\n')
  expect(times()).toBe(2)
})

test('lost messages of the kernel are reported, whatever lines count, and the program stays', () => {
  const { times } = monitored(() => false)
  vi.advanceTimersByTime(60_000)
  const before = times()
  programs[0]?.stderr.emit('data', Buffer.from('netlink receive error No buffer space available (105)\n'))
  expect(times()).toBe(before + 1)
  vi.advanceTimersByTime(60_000)
  expect([programs.length, programs[0]?.killed]).toEqual([1, false])
})

test('changes before a program listens are reported once, after its start and after every restart', () => {
  const { times } = monitored()
  vi.advanceTimersByTime(60_000)
  expect(times()).toBe(1)
  programs[0]?.emit('close')
  vi.advanceTimersByTime(1000)
  expect(times()).toBe(2) // for changes without a program
  vi.advanceTimersByTime(60_000)
  expect([times(), programs.length]).toEqual([3, 2])
})

test('a program that the kernel refuses is started again later, and nothing is thrown', () => {
  kernel.hasMemory = false
  const { monitor, times } = monitored()
  vi.advanceTimersByTime(60_000)
  expect(programs).toHaveLength(0)
  kernel.hasMemory = true
  vi.advanceTimersByTime(5000)
  programs[0]?.stdout.emit('data', 'x\n')
  expect([programs.length, times() > 0]).toEqual([1, true])
  monitor.stop()
  expect(vi.getTimerCount()).toBe(0)
})

test.each(['error', 'close'])('after %s the program is restarted once, and a change is reported', (event) => {
  const { times } = monitored()
  for (let round = 1; round <= 3; round++) {
    const program = programs.at(-1)!
    program.emit(event, new Error('no buffer space'))
    program.emit('close')
    expect(programs).toHaveLength(round)
    vi.advanceTimersToNextTimer()
    expect([programs.length, times()]).toEqual([round + 1, round])
  }
  programs.at(-1)?.stdout.emit('data', 'x\n')
  expect(times()).toBe(4)
})

test('a killed program is started again at once; one that never runs every four seconds, with a report each time', () => {
  const { times } = monitored()
  /** Milliseconds from the end of a program to the next start. */
  const pause = () => {
    const before = programs.length
    const since = Date.now()
    programs.at(-1)?.emit('close')
    while (programs.length === before) vi.advanceTimersToNextTimer()
    return Date.now() - since
  }
  expect(Array.from({ length: 7 }, pause)).toEqual([250, 500, 1000, 2000, 4000, 4000, 4000])
  expect(times()).toBe(7)
  vi.advanceTimersByTime(60_000)
  expect([pause(), pause()]).toEqual([250, 500])
})

test('after a stop nothing is started and nothing is reported', () => {
  const { monitor, times } = monitored()
  programs[0]?.emit('close')
  monitor.stop()
  vi.advanceTimersByTime(60_000)
  expect([programs.length, times()]).toEqual([1, 0])
  const other = monitored()
  other.monitor.stop()
  expect(programs.at(-1)?.killed).toBe(true)
})

test('lines that do not count are not reported, unless another one counts; a line in parts is joined', () => {
  const { times } = monitored((line) => !line.startsWith('no '))
  programs[0]?.stdout.emit('data', Buffer.from('no 1\nno 2\n'))
  expect(times()).toBe(0)
  programs[0]?.stdout.emit('data', Buffer.from('no 3\nyes 4\nno 5\n'))
  expect(times()).toBe(1)
  programs[0]?.stdout.emit('data', Buffer.from('no 6\nn'))
  programs[0]?.stdout.emit('data', Buffer.from('o 7\nye'))
  expect(times()).toBe(1)
  programs[0]?.stdout.emit('data', Buffer.from('s 8\n'))
  expect(times()).toBe(2)
})

test('several listeners share a program, each with its lines; it ends with the last listener and starts with the next', () => {
  const monitor = sharedMonitor(['link', 'route'])
  const reported: string[] = []
  const first = monitor(() => reported.push('first'))
  const second = monitor(
    () => reported.push('second'),
    (line) => !isRoute(line),
  )
  programs[0]?.stdout.emit('data', '10.0.0.0/8 via 192.0.2.9 dev eth0\n')
  programs[0]?.stdout.emit('data', '2: eth0: <UP>\n')
  programs[0]?.stderr.emit('data', 'netlink receive error\n')
  expect([reported.splice(0), programs.length]).toEqual([['first', 'first', 'second', 'first', 'second'], 1])
  first.stop()
  programs[0]?.stdout.emit('data', '2: eth0: <UP>\n')
  expect([reported.splice(0), programs[0]?.killed]).toEqual([['second'], false])
  second.stop()
  expect(programs[0]?.killed).toBe(true)
  monitor(() => reported.push('third'))
  programs[1]?.stdout.emit('data', '2: eth0: <UP>\n')
  expect(reported).toEqual(['third'])
})

test.each([
  ['a route', '10.244.2.0/24 via 192.0.2.2 dev eth0 proto 142', true],
  ['one that is gone', 'Deleted fd00:2::/64 dev eth0 proto static metric 1024 pref medium', true],
  ['one of another table', 'local 192.0.2.1 dev eth0 table local proto kernel scope host src 192.0.2.1', true],
  ['a link', '2: eth0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP group default', false],
  ['an address', 'Deleted 2: eth0    inet 192.0.2.1/24 scope global eth0', false],
  ['half a line', 'th0: <BROADCAST,MULTICAST,UP> mtu 1500', false],
])('routes are distinguished from other lines: %s', (_, line, expected) => {
  expect(isRoute(line)).toBe(expected)
})

test.each([
  ['a neighbour of pods', '10.244.1.2 dev cni0 lladdr 0a:58:0a:f4:01:02 REACHABLE', true],
  ['one that is being resolved', '10.244.1.9 dev cni0  INCOMPLETE', true],
  ['one that is gone', 'Deleted 10.244.1.9 dev cni0  FAILED', true],
  ['a neighbour of ours', '10.244.2.0 dev flannel.1 lladdr 02:00:00:00:00:02 PERMANENT proto 142', false],
  ['an FDB entry of ours', 'Deleted 192.0.2.2 dev flannel.1 lladdr 02:00:00:00:00:02 NOARP PERMANENT', false],
  ['one of a device with a longer name', '10.1.2.0 dev flannel.11 lladdr 02:00:00:00:00:02 PERMANENT', true],
  ['a route that another program took over', '10.244.2.0/24 dev eth0 scope link', false],
  ['a pod’s link', '9: veth1a@if2: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1450 master cni0 state UP', true],
  ['our link', '3: flannel.1: <BROADCAST,MULTICAST> mtu 1450 qdisc noqueue state DOWN group default', false],
  ['our link that is gone', 'Deleted 3: flannel.1: <BROADCAST,MULTICAST> mtu 1450 qdisc noop state DOWN', false],
  ['our address that is gone', 'Deleted 3: flannel.1    inet 10.244.1.0/32 scope global flannel.1', false],
])('a line of %s', (_, line, elsewhere) => {
  expect(isElsewhere(line, 'flannel.1')).toBe(elsewhere)
})

test.each([
  ['198.51.100.0/24 via 192.0.2.2 dev eth0 proto bgp ', false],
  ['Deleted 2001:db8:7::/48 dev eth0 table 7 metric 1024 ', false],
  ['blackhole 198.51.100.7 ', false],
  ['10.244.2.128/25 dev eth0 ', true],
  ['Deleted 10.0.0.0/8 dev eth0 table 7 ', true],
  ['unreachable fd00:2::/64 dev lo metric 1024 ', true],
  ['192.0.2.2 dev wg0 ', true],
  ['default via 192.0.2.9 dev eth0 ', true],
  ['throw 198.51.100.0/24 table 7 ', true],
  ['198.51.100.0/24 via 10.244.2.0 dev flannel.1 onlink ', true],
  ['Deleted unreachable 10.8.0.0/24 table 4000001 proto 142 metric 4000001 ', true],
  ['2: eth0: <UP> mtu 1500 ', true],
])('the line "%s" is in the scope of a node: %s', (line, isInScope) => {
  const networks = [...prefixes('10.244.0.0/16'), ...prefixes('fd00::/16')]
  const watch = sharedMonitor(['route'], () => ({ networks, addresses: [prefixes('192.0.2.2/32')[0].address] }))
  const onOwn = vi.fn()
  const onForeign = vi.fn()
  watch(onOwn)
  watch(
    onForeign,
    () => false,
    () => true,
  )
  programs[0]?.stdout.emit('data', `${line}\n`)
  expect(onOwn).toHaveBeenCalledTimes(isInScope ? 1 : 0)
  expect(onForeign).toHaveBeenCalledTimes(isInScope ? 0 : 1)
})

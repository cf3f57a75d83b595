// A lab around the tests of a file or a describe, and what tests read of its hosts: status, counters, log, and the output
// of programs. Statuses are written once a second, so what has just happened is waited for.
import { readFileSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, expect, onTestFinished } from 'vitest'
import { DROP_REASON_NAMES } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { signal, waitGone } from '../../../src/host/process.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { hostFiles, labFiles } from '../../../src/learn/lab/lab-state.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { ip, linesOf } from '../host/own-namespace.ts'
import { until, WAIT_LIMIT_MS } from '../until.ts'
import { DAEMON_FLAGS, isAboutAddedFlag } from './daemon-under-test.ts'

/** How long an answer to a ping may take on a busy machine. */
const PING_WAIT_MS = 10_000
/** Time limit of a command in a host or pod. */
const COMMAND_LIMIT_MS = 60_000

/**
 * A daemon pings a peer that has left packets unanswered for 5 s, also those of an earlier test. This flag is for a lab in which
 * packets stay unanswered, and a test expects exact counts, captures or traces. It also turns off the probes of batches.
 */
export const NO_KEEPALIVES = '--peer-keepalive=0'

/** Sender and receiver among the pods of two hosts. */
export const BOTH_DIRECTIONS = [
  ['pod1.1', 'pod2.1'],
  ['pod2.1', 'pod1.1'],
] as const

/** Brings a lab up before the tests around the call and takes it down after them. */
export function labUnderTest(options: Partial<LabOptions> & { readonly name: string }): () => Lab {
  let lab: Lab | null = null
  beforeAll(async () => {
    lab = withLongWaits(
      await Lab.up({ ...options, daemonArguments: [...DAEMON_FLAGS, ...(options.daemonArguments ?? [])] }),
    )
  })
  afterAll(() => Lab.down(options.name))
  afterEach((context) => {
    if (lab !== null && context.task.result?.state === 'fail') console.log(logEnds(lab))
  })
  return () => {
    if (lab === null) throw new Error('the lab is not up yet')
    return lab
  }
}

/** Takes a lab down at the end of the test. */
export function downAtEnd(name: string): void {
  onTestFinished(async () => void (await Lab.down(name)))
}

/** Gives pings and commands of this lab the time that a busy machine needs, by default. */
export function withLongWaits(lab: Lab): Lab {
  const { exec, ping, pingAll } = lab
  lab.exec = (name, argv, options) => exec.call(lab, name, argv, { timeoutMs: COMMAND_LIMIT_MS, ...options })
  lab.ping = (from, to, options) => ping.call(lab, from, to, { waitMs: PING_WAIT_MS, ...options })
  lab.pingAll = (options) => pingAll.call(lab, { waitMs: PING_WAIT_MS, ...options })
  return lab
}

/** The last lines of each daemon's log. */
function logEnds(lab: Lab): string {
  const ends = lab.hosts.map(({ name }) => {
    const lines = readFileSync(hostFiles(lab.name, name).log, 'utf8').trimEnd().split('\n')
    return [`${name}:`, ...lines.slice(-8)].join('\n  ')
  })
  return ends.join('\n')
}

/** Runs `ip` in a host's namespace and returns its output. */
export function ipOn(lab: Lab, host: string, ...args: string[]): string {
  return ip('-n', lab.namespace(host), ...args)
}

/** The output of a program in a host or pod. Throws with its error text when it fails. */
export async function outputOn(lab: Lab, member: string, ...argv: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await lab.exec(member, argv, { timeoutMs: COMMAND_LIMIT_MS })
  if (exitCode !== 0) throw new Error(`${argv.join(' ')}: ${stderr}`)
  return stdout
}

/** The output as lines, see {@link linesOf}. */
export async function linesOn(lab: Lab, member: string, ...argv: string[]): Promise<string[]> {
  return linesOf(await outputOn(lab, member, ...argv))
}

/** The last status that a daemon has written. */
export function statusOf(lab: Lab, host: string): DaemonStatus {
  const { status } = lab.host(host)
  if (status === null) throw new Error(`${host} has no status`)
  return status
}

/** Waits for the state of a daemon. */
export async function expectState(lab: Lab, host: string, state: DaemonStatus['state'], limitMs = WAIT_LIMIT_MS) {
  await expect.poll(() => lab.host(host).status?.state, { timeout: limitMs, interval: 50 }).toBe(state)
}

export type DaemonCounters = Readonly<Record<string, number>>

export function countersOf(lab: Lab, host: string): DaemonCounters {
  return lab.host(host).status?.counters ?? {}
}

/** A counter, 0 when it is not there. */
export function counter(lab: Lab, host: string, name: string): number {
  return countersOf(lab, host)[name] ?? 0
}

/** Waits until the daemon's status, rewritten once a second, satisfies `check` (which throws until then). */
export async function eventually(check: () => void | Promise<void>, limitMs = WAIT_LIMIT_MS): Promise<void> {
  const passes = async () => {
    await check()
    return true
  }
  await until(passes, { limitMs, intervalMs: 50 })
}

/** Read minus passed on minus dropped, over both directions: zero. */
function imbalanceOf(counters: DaemonCounters): { packets: number; bytes: number } {
  const value = (name: string) => counters[name] ?? Number.NaN
  const sum = (unit: 'packets' | 'bytes') =>
    ['outbound', 'inbound'].reduce((total, direction) => {
      const dropped = `${direction}.${unit === 'packets' ? 'dropped' : 'dropped-bytes'}`
      const losses = DROP_REASON_NAMES.reduce((lost, reason) => lost + value(`${dropped}.${reason}`), 0)
      return total + value(`${direction}.${unit}.read`) - value(`${direction}.${unit}.passed`) - losses
    }, 0)
  return { packets: sum('packets'), bytes: sum('bytes') }
}

/** Waits until every packet that a daemon has read is counted as passed or dropped. */
export async function expectBalanced(lab: Lab, host: string): Promise<void> {
  await eventually(() => expect(imbalanceOf(countersOf(lab, host))).toEqual({ packets: 0, bytes: 0 }))
}

/** Counts what a kernel sends to its neighbours when a device gets an IPv6 address. */
export const NOISE = 'outbound.dropped.link-local-or-multicast'

/** Every packet is accounted for, and nothing was dropped but noise, congestion signals and the `provoked` reasons. */
export function expectCleanCounters(counters: DaemonCounters, provoked: readonly string[] = []): void {
  expect(imbalanceOf(counters)).toEqual({ packets: 0, bytes: 0 })
  const names = Object.keys(newDrops({}, counters))
  const isNormal = (name: string) => name === NOISE || name.endsWith('.standing-queue')
  expect(names.filter((name) => !isNormal(name) && !provoked.includes(name))).toEqual([])
}

/** Drop counters that grew from `before` to `after`, with how much: `inbound.dropped.vni-unknown` → 3. */
export function newDrops(before: DaemonCounters, after: DaemonCounters): Record<string, number> {
  const names = Object.keys(after).filter((name) => name.includes('.dropped.'))
  const grown = names.map((name) => [name, (after[name] ?? 0) - (before[name] ?? 0)] as const)
  return Object.fromEntries(grown.filter(([, more]) => more !== 0))
}

/** Text of a lease in a lab's store. */
export function leaseText(lab: string, key: string): string {
  return readFileSync(`${labFiles(lab).store}/subnets/${key}`, 'utf8').split('\n')[0]!
}

/** Records of a daemon's log. */
export function logOf(lab: Lab, host: string): { readonly level: string; readonly event: string }[] {
  const text = readFileSync(hostFiles(lab.name, host).log, 'utf8')
  return text
    .split('\n')
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line))
}

/** Names of the events in a daemon's log. */
export function eventsOf(lab: Lab, host: string): string[] {
  return logOf(lab, host).map(({ event }) => event)
}

/** Records above the level `info`. */
export function warningsOf(lab: Lab, host: string) {
  return logOf(lab, host).filter((record) => record.level !== 'info' && !isAboutAddedFlag(JSON.stringify(record)))
}

/** Kills a daemon with SIGKILL; only the caller starts it again. */
export async function killDaemon(lab: Lab, host: string): Promise<void> {
  const { daemon } = lab.host(host)
  if (daemon === null || !signal(daemon, 'SIGKILL')) throw new Error(`the daemon of ${host} does not run`)
  if (!(await waitGone([daemon], 20_000))) throw new Error(`the daemon of ${host} outlives SIGKILL`)
}

/** subnet.env of a host. */
export function subnetFileOf(lab: Lab, host: string): string {
  return readFileSync(hostFiles(lab.name, host).subnetFile, 'utf8')
}

/** What a restart of the daemon must not change: its lease, its MAC and its subnet.env. */
export function identityOf(lab: Lab, host: string): { subnet: string; mac: string; subnetFile: string } {
  const { lease, node } = statusOf(lab, host)
  return { subnet: lease?.subnet ?? '', mac: node?.mac ?? '', subnetFile: subnetFileOf(lab, host) }
}

/** Sends so many pings between all pods and checks that all are answered. */
export async function expectPodsReachEachOther(lab: Lab, count: number, family: IpFamily = 'ipv4'): Promise<void> {
  const results = await lab.pingAll({ count, family })
  expect(results).toHaveLength(lab.pods.length * (lab.pods.length - 1))
  expect(results.filter(({ sent, received }) => sent !== count || received !== count)).toEqual([])
}

/** Sets strict reverse-path filters on all interfaces of a host: they drop what would be answered by another interface. */
export async function setStrictReversePathFilter(lab: Lab, host: string): Promise<void> {
  await outputOn(lab, host, 'sh', '-c', 'for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 1 >$f; done')
}

/** Drops the packets to a host that match any of the nft expressions. Resolves with a function that ends it. */
export async function dropInput(lab: Lab, host: string, ...matches: string[]): Promise<() => Promise<unknown>> {
  const rules = matches.map((match) => `${match} drop;`).join(' ')
  await outputOn(lab, host, 'nft', `table inet block { chain in { type filter hook input priority 0; ${rules} }; }`)
  return () => outputOn(lab, host, 'nft', 'delete table inet block')
}

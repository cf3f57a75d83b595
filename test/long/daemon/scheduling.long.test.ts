// Real-time workers, busy polling and the number of workers on the real scheduler.
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { expect, type TestContext, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { pingArguments, pingsIn } from '../../support/lab/answered.ts'
import {
  daemonArguments,
  flannelette,
  RunningDaemon,
  readyDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'
import { usageOf } from '../../support/lab/daemon-usage.ts'

const REALTIME = ['--worker-priority=realtime']
const PATIENT = { timeout: 20_000 }
const SCHED_OTHER = 0
const SCHED_FIFO = 1

/** The name and the policy (proc_pid_stat(5), field 41) of each thread of a process. */
function threadsOf(pid: number | string) {
  return readdirSync(`/proc/${pid}/task`).map((id) => {
    const [, name, fields] = /\((.*)\) (.*)/.exec(readFileSync(`/proc/${pid}/task/${id}/stat`, 'latin1'))!
    return { name, policy: Number(fields!.split(' ')[38]) }
  })
}

async function skipWithoutRealtime(context: TestContext): Promise<void> {
  const { exitCode } = await attempt(['chrt', '--fifo', '1', 'true'])
  context.skip(exitCode !== 0, 'this machine grants no real-time priority')
}

test('only the worker has real-time priority, and it gives way to a flood without an end', async (context) => {
  await skipWithoutRealtime(context)
  const [host, peer] = twoHosts()
  const [daemon, other] = await Promise.all([
    readyDaemon(host, 1, [...REALTIME, '--driver=plain']),
    readyDaemon(peer, 1),
  ])
  await expect
    .poll(() => daemon.status?.scheduling, PATIENT)
    .toEqual({ workers: 1, priority: 'realtime', busyPollUs: 0, adaptivePolling: false })
  const children = readFileSync(`/proc/${daemon.pid}/task/${daemon.pid}/children`, 'latin1').match(/\d+/g)!
  const all = [daemon.pid, children[0]!].flatMap(threadsOf)
  expect(all.filter(({ policy }) => policy !== SCHED_OTHER)).toEqual([{ name: 'dataplane', policy: SCHED_FIFO }])
  expect(await run(flannelette('status', '--state-dir', host.stateDirectory))).toContain('1 at real-time priority')

  const policy = () => threadsOf(daemon.pid).find(({ name }) => name === 'dataplane')!.policy
  // The kernel runs these rules inside each send of the worker, so that the sender of the flood is much faster, and a turn
  // of the worker lasts longer than the window of its budget.
  const rules = 'udp length 1 counter\n'.repeat(30_000)
  const input = `table ip slow { chain out { type filter hook output priority 0\n${rules}}\n}\n`
  await run(['nft', '-f', '-'], { ...host, input })
  const end = new AbortController()
  const flood = ['ping', '-q', '-f', '-l', '20', '-s', '60000', '-w', '20', other.overlayAddress]
  const flooding = attempt(flood, { ...host, signal: end.signal, timeoutMs: 30_000 }).catch(() => {})
  await expect.poll(policy, { ...PATIENT, interval: 1 }).toBe(SCHED_OTHER)
  end.abort()
  await flooding
  await expect.poll(policy, PATIENT).toBe(SCHED_FIFO)
  expect(daemon.status?.counters['worker.restarts']).toBe(0)
})

test('without the permission the node is ready at normal priority, and says what is missing', async () => {
  const [host] = twoHosts()
  const unprivileged = ['prlimit', '--rtprio=0', 'setpriv', '--bounding-set=-sys_nice']
  const daemon = new RunningDaemon(host, [...unprivileged, ...daemonArguments(host, REALTIME)])
  await daemon.ready(0)
  const refused = { code: 'realtime-refused', message: expect.stringContaining('neither CAP_SYS_NICE') }
  await expect
    .poll(() => daemon.status, PATIENT)
    .toMatchObject({ conditions: [refused], scheduling: { priority: 'normal' } })
})

test('a polling worker forwards, and sleeps after the last packet; auto follows the affinity', async () => {
  const [host, peer] = twoHosts()
  const cpu = /^Cpus_allowed_list:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))![1]!
  const flags = ['--busy-poll=1000', '--workers=auto']
  const daemon = new RunningDaemon(host, ['taskset', '--cpu-list', cpu, ...daemonArguments(host, flags)])
  const other = await readyDaemon(peer, 1, flags)
  await daemon.ready(1)
  expect(daemon.status?.scheduling).toEqual({
    workers: 1,
    priority: 'normal',
    busyPollUs: 1000,
    adaptivePolling: false,
  })
  expect(daemon.output).toContain('chose 1 worker for 1 CPU"')
  expect(other.status?.scheduling?.workers).toBeLessThanOrEqual(Math.max(1, availableParallelism() / 2))
  const flood = await run(pingArguments(other.overlayAddress, 500, ['-i', '0']), { ...host, timeoutMs: 60_000 })
  expect(pingsIn(flood, 500).lost).toEqual([])
  await expect.poll(() => usageOf(daemon.pid).isAsleep, PATIENT).toBe(true)
})

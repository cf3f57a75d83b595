// Two hosts that set DF on tunnel packets, and a router between them whose MTU can be lowered. Before each test the path has
// its full MTU again, and no host remembers a smaller one.
import { beforeAll, beforeEach, expect } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { pingArguments, pingsIn } from '../lab/answered.ts'
import { LabRouter } from '../lab/lab-router.ts'
import { eventually, labUnderTest, outputOn, statusOf } from '../lab/lab-under-test.ts'
import { startTransfer } from '../lab/transfer.ts'

export const ROUTER_MTU = 1400
export const OVERLAY_MTU = 1450
/** Largest packet of pods that the router forwards unfragmented: 1400 less the overhead of VXLAN over IPv4. */
export const WHOLE = 1350
const UNDERLAY_MTU = 1500
/** TCP must continue within two seconds; the limit is three times that. */
export const TCP_STALL_LIMIT_MS = 6000
/** Limits are checked every five seconds. */
export const FORGOTTEN_WITHIN_MS = 15_000

export interface LimitedPath {
  lab(): Lab
  router(): LabRouter
  /** The path MTU to the other host in the status of `host`. */
  pathMtu(host?: string): number | null | undefined
  /** Restores the full MTU and waits until the hosts have forgotten smaller ones; runs before each test. */
  reset(): Promise<void>
}

export function limitedPath(name: string): LimitedPath {
  const lab = labUnderTest({ name, hosts: 2, pods: 1, daemonArguments: ['--outer-df', 'set'] })
  let router: LabRouter
  beforeAll(async () => {
    router = await LabRouter.between(lab())
  })
  const pathMtu = (host = 'host1') => statusOf(lab(), host).peers[0]?.pathMtu
  const reset = async () => {
    router.setMtu(UNDERLAY_MTU)
    const all = ['host1', 'host2', 'pod1.1', 'pod2.1']
    await Promise.all(all.map((where) => lab().exec(where, ['ip', 'route', 'flush', 'cache'])))
    await eventually(() => expect([pathMtu('host1'), pathMtu('host2')]).toEqual([null, null]), FORGOTTEN_WITHIN_MS)
  }
  beforeEach(reset)
  return { lab, router: () => router, pathMtu, reset }
}

/** The output of pings whose whole packets have so many bytes. It may lack a late last answer. */
export async function pings(lab: Lab, from: string, to: string, bytes: number, df: 'do' | 'dont', count = 3) {
  const options = ['-n', '-c', String(count), '-i', '0.2', '-W', '5', '-M', df, '-s', String(bytes - 28)]
  const { stdout, stderr } = await lab.exec(from, ['ping', ...options, lab.endpoint(to).address])
  return stdout + stderr
}

/** Three pings whose whole packets have so many bytes each get one answer, however late, and no error. */
export async function expectAnswered(lab: Lab, from: string, to: string, bytes: number, df: 'do' | 'dont') {
  const ping = pingArguments(lab.endpoint(to).address, 3, ['-M', df, '-s', String(bytes - 28)])
  const output = await outputOn(lab, from, ...ping)
  expect(pingsIn(output, 3).lost).toEqual([])
  expect(output).not.toMatch(/duplicates|corrupted|errors/)
}

/** The route from a pod to another, with the MTU that the pod's kernel has learnt. */
export async function routeOf(lab: Lab, from: string, to: string): Promise<string> {
  return (await lab.exec(from, ['ip', 'route', 'get', lab.endpoint(to).address])).stdout
}

/** A transfer during which the path MTU is lowered: the longest time in milliseconds in which nothing arrived. */
export async function transferOverShrinkingPath(
  { lab, router }: LimitedPath,
  from: string,
  to: string,
): Promise<number> {
  const size = { mebibytes: 40, seconds: 2.5, held: true }
  const transfer = await startTransfer(lab().endpoint(from), lab().endpoint(to), size)
  await transfer.begun
  router().setMtu(ROUTER_MTU)
  await expect.poll(() => routeOf(lab(), from, to)).toMatch(new RegExp(`\\bmtu ${WHOLE}\\b`))
  expect(transfer.isRunning()).toBe(true)
  const longestGapMs = await transfer.finish()
  console.log(`nothing arrived for ${longestGapMs} ms at most`)
  return longestGapMs
}

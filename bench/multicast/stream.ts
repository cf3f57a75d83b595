// One multicast stream of iperf 2 from a pod of host1 to a pod on each of some other hosts.
import { setTimeout as pause } from 'node:timers/promises'
import { run } from '../../src/host/command.ts'
import type { Lab } from '../../src/learn/lab/lab.ts'
import { readUsage } from '../usage.ts'

const DATAGRAM_BYTES = 1316
const SECONDS = 6
/** A join takes effect within a second. */
const JOIN_MS = 1500

export interface Stream {
  readonly group: string
  readonly megabits: number
  readonly hosts: number
}

export interface StreamResult {
  /** Of all listeners together. */
  readonly lostPercent: number
  /** The cores that each relay has used. */
  readonly cores: readonly number[]
}

export async function measureStream(lab: Lab, relayPids: readonly number[], stream: Stream): Promise<StreamResult> {
  const { group, megabits, hosts } = stream
  // With -P 1 the server exits after one client.
  const server = ['iperf', '-s', '-u', '-B', group, '-w', '4M', '-P', '1', '-t', `${SECONDS + 4}`]
  const reports = Array.from({ length: hosts }, (_, index) =>
    run(server, { namespace: lab.namespace(`pod${index + 2}.1`), timeoutMs: 60_000 }),
  )
  await pause(JOIN_MS)
  const before = relayPids.map((pid) => readUsage(pid).cpuMs)
  const client = ['iperf', '-c', group, '-u', '-b', `${megabits}m`, '-l', `${DATAGRAM_BYTES}`, '-t', `${SECONDS}`]
  await run(client, { namespace: lab.namespace('pod1.1'), timeoutMs: 60_000 })
  const cores = relayPids.map((pid, index) => (readUsage(pid).cpuMs - before[index]!) / (SECONDS * 1000))
  const losses = (await Promise.all(reports)).map(lostShare)
  return { lostPercent: (100 * losses.reduce((sum, share) => sum + share)) / hosts, cores }
}

/** A server that has got nothing prints no report. */
function lostShare(report: string): number {
  const [, lost = 1, total = 1] = /(\d+)\/ *(\d+) \(/.exec(report) ?? []
  return Number(lost) / Number(total)
}

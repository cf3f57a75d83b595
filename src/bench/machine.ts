// What a run reads from the machine: its description, the state of a link, and CPU time.
import { existsSync, readdirSync } from 'node:fs'
import { availableParallelism, cpus, release } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { systemFileText } from '../base/text-input.ts'
import { packageVersion } from '../base/version.ts'
import { attempt, type InNamespace, run } from '../host/command.ts'
import { readFeatures } from '../host/interface.ts'
import { type LinkInfo, showJson } from '../host/ip.ts'
import type { BenchLink, BenchMachine } from './result.ts'

/** Offloads that determine the number of packets and where checksums are computed. */
const OFFLOADS = [
  'tx-checksumming',
  'tcp-segmentation-offload',
  'generic-segmentation-offload',
  'generic-receive-offload',
  'rx-gro-hw',
  'tx-udp-segmentation',
  'tx-udp_tnl-segmentation',
  'tx-udp_tnl-csum-segmentation',
]
const SAMPLE_MS = 500
/** USER_HZ, which Linux fixes at 100 on every supported architecture (man 7 time). */
const TICKS_PER_SECOND = 100

export async function describeMachine(): Promise<BenchMachine> {
  return {
    kernel: release(),
    system: /^PRETTY_NAME="?([^"\n]*)/m.exec(systemFileText('/etc/os-release'))?.[1] ?? 'unknown',
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    node: process.version,
    flannelette: `${packageVersion()} ${await commit()}`.trim(),
    iperf3: (await run(['iperf3', '--version'])).split(/\s/)[1] ?? 'unknown',
    congestion: systemFileText('/proc/sys/net/ipv4/tcp_congestion_control').trim(),
  }
}

/** Empty outside a clone. */
async function commit(): Promise<string> {
  const root = fileURLToPath(new URL('../../..', import.meta.url))
  if (!existsSync(`${root}.git`)) return ''
  return run(['git', '-C', root, 'describe', '--always', '--exclude=*', '--dirty=+']).catch(() => '')
}

/** Returns the interface through which `address` is reached. @throws FlanneletteError `host-command` */
export async function interfaceTowards(address: string, where: InNamespace = {}): Promise<LinkInfo> {
  const [route] = await showJson<{ dev: string }>('ip', ['route', 'get', address], where)
  const [link] = await showJson<LinkInfo>('ip', ['link', 'show', 'dev', route!.dev], where)
  return link!
}

/** @throws FlanneletteError `host-command` */
export async function describeLink({ ifname, mtu }: LinkInfo, where: InNamespace = {}): Promise<BenchLink> {
  const [features, { stdout }] = await Promise.all([
    readFeatures(ifname, where),
    attempt(['ethtool', '-i', ifname], where),
  ])
  return {
    driver: /^driver: (.+)/m.exec(stdout)?.[1] ?? 'unknown',
    mtuBytes: mtu,
    offloads: Object.fromEntries(OFFLOADS.map((name) => [name, features[name] === true])),
  }
}

/** @throws FlanneletteError `host-command` */
export async function linkTowards(address: string, where: InNamespace = {}): Promise<BenchLink> {
  return describeLink(await interfaceTowards(address, where), where)
}

/** Resolves with the percent of all cores that are in use now. */
export async function sampleBusyPercent(): Promise<number> {
  const readCpu = watchCpu()
  await pause(SAMPLE_MS)
  return Math.round(readCpu().busyPercent)
}

/** Returns a function that tells the CPU time of the machine and of the processes since this call. */
export function watchCpu(pids: readonly number[] = []) {
  const start = readTimes(pids)
  return () => {
    const now = readTimes(pids)
    const since = (name: keyof typeof now) => now[name] - start[name]
    return {
      seconds: since('clock'),
      machineSeconds: since('busy'),
      busyPercent: (100 * since('busy')) / since('all'),
      stealPercent: (100 * since('steal')) / since('all'),
      processSeconds: since('processes'),
      wakeUps: since('wakeUps'),
    }
  }
}

/** Seconds, from proc_stat(5), proc_pid_stat(5) and the kernel's Documentation/scheduler/sched-stats.rst. */
function readTimes(pids: readonly number[]) {
  const numbers = (text: string) => text.trim().split(/\s+/).map(Number)
  const seconds = (text: string) => numbers(text).map((ticks) => ticks / TICKS_PER_SECOND)
  const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0)
  const [, user = 0, nice = 0, system = 0, idle = 0, wait = 0, irq = 0, softirq = 0, steal = 0] = seconds(
    systemFileText('/proc/stat'),
  )
  const busy = user + nice + system + irq + softirq
  const threads = pids
    .filter((pid) => existsSync(`/proc/${pid}`))
    .flatMap((pid) =>
      readdirSync(`/proc/${pid}/task`).map((id) => numbers(systemFileText(`/proc/${pid}/task/${id}/schedstat`))),
    )
  // cutime and cstime: the programs that a daemon has run.
  const children = pids.flatMap((pid) => seconds(systemFileText(`/proc/${pid}/stat`).replace(/.*\)/, '')).slice(13, 15))
  return {
    clock: performance.now() / 1000,
    busy,
    steal,
    all: busy + idle + wait + steal,
    processes: sum(threads.map(([nanoseconds = 0]) => nanoseconds / 1e9)) + sum(children),
    wakeUps: sum(threads.map(([, , timeSlices = 0]) => timeSlices)),
  }
}

// The table of what can forward the packets, and the lab of each: two hosts with one pod each, joined by one link.

import { freemem } from 'node:os'
import type { IpFamily } from '../base/ip-family.ts'
import { run } from '../host/command.ts'
import { usableMemoryBytes } from '../host/usable-memory.ts'
import { readStatus } from '../learn/lab/daemon-process.ts'
import { Lab } from '../learn/lab/lab.ts'
import { hostFiles, labFiles } from '../learn/lab/lab-state.ts'
import type { LabOptions, UnderlayKind } from '../learn/lab/plan.ts'
import { startResponder } from '../learn/lab/responders.ts'
import { findStatus } from '../model/instances/status-source.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { type LabPath, setCongestionControl } from './lab-path.ts'
import { linkTowards } from './machine.ts'
import { type OtherOverlay, replaceDaemons } from './peers/replace-daemons.ts'
import type { BenchEntry, BenchMachine } from './result.ts'
import type { TestPath } from './round.ts'

export interface Contestant
  extends Partial<Pick<LabOptions, 'kernel' | 'backend' | 'directRouting' | 'daemonArguments' | 'daemonProgram'>> {
  readonly about: string
  /** True if the load runs on the hosts, not in the pods. */
  readonly onHosts?: true
  readonly overlay?: OtherOverlay
  /** A program that the daemons start, and that forwards in their place. */
  readonly forwarder?: string
}

const ours = (...daemonArguments: string[]): Contestant => ({ about: 'flannelette', daemonArguments })

export const CONTESTANTS = {
  kernel: { about: 'kernel VXLAN with outer UDP checksums', kernel: ['host1', 'host2'] },
  ours: { about: 'flannelette' },
  'tunnel-gso': ours('--tunnel-gso'),
  'four-workers': ours('--workers=4'),
  realtime: ours('--worker-priority=realtime'),
  'busy-poll': ours('--busy-poll=200'),
  'to-kernel': { about: 'flannelette sends, kernel VXLAN receives', kernel: ['host2'] },
  'gso-to-kernel': { about: 'as to-kernel, with', kernel: ['host2'], daemonArguments: ['--tunnel-gso'] },
  'socket-to-kernel': { about: 'as to-kernel, with', kernel: ['host2'], daemonArguments: ['--tunnel-gso=false'] },
  'from-kernel': { about: 'kernel VXLAN sends, flannelette receives', kernel: ['host1'] },
  udp: { about: 'flannelette, backend udp', backend: 'udp' },
  ipip: { about: 'flannelette, backend ipip over a raw socket', backend: 'ipip' },
  wireguard: { about: 'flannelette, backend wireguard', backend: 'wireguard', forwarder: 'wireguard-go' },
  plain: ours('--driver=plain'),
  dgram: ours('--driver=dgram'),
  raw: ours('--driver=raw'),
  'direct-routing': { about: 'flannelette with DirectRouting, which skips the tunnel', directRouting: true },
  'host-gw': { about: 'routes without a tunnel', backend: 'host-gw' },
  bare: { about: 'the link alone, from host to host', backend: 'host-gw', onHosts: true },
} satisfies Record<string, Contestant>

export interface BenchSetting {
  readonly underlay: UnderlayKind
  /** Of pods and underlay. */
  readonly family: IpFamily
  /** Of the underlay. */
  readonly mtuBytes: number
  /** TCP's congestion control; default: that of the machine. */
  readonly congestion?: string | undefined
}

export interface OpenContestant extends TestPath, Pick<BenchEntry, 'about' | 'links' | 'dataplanes'> {
  /** The receiving machine, if it is another one. */
  readonly machine?: BenchMachine
  features(): Promise<string[]>
  close(): Promise<unknown>
}

/** As on a host of `init` or `join`. The rules make the kernel track every connection, whichever dataplane carries it. */
const HOST_ARGUMENTS = ['--ip-masq']

/** What two daemons need under load, beside the pages of Node that all share. */
const LAB_BYTES = 160 * 2 ** 20
/** For the programs of a load and their socket buffers. */
const LOAD_BYTES = 128 * 2 ** 20

/** Returns how many labs the free memory holds. A comparison needs two in any case. */
export function labsThatFit(freeBytes = Math.min(freemem(), usableMemoryBytes() - process.memoryUsage.rss())): number {
  return Math.max(2, Math.floor((freeBytes - LOAD_BYTES) / LAB_BYTES))
}

/** Brings up the lab `name` for a contestant. @throws FlanneletteError as `Lab.up` */
export async function openInLab(
  name: string,
  contestant: Contestant,
  setting: BenchSetting,
  signal: AbortSignal,
): Promise<OpenContestant> {
  const { about, onHosts, overlay, forwarder, ...shape } = contestant
  const { underlay, family, mtuBytes, congestion } = setting
  const options = { ...shape, name, hosts: 2, pods: 1, direct: true, underlay, family, directMtuBytes: mtuBytes }
  const daemonArguments = [...HOST_ARGUMENTS, ...(shape.daemonArguments ?? [])]
  const lab = await Lab.up({ ...options, daemonArguments }, { owned: true, signal })
  try {
    const path: LabPath = {
      sender: lab.endpoint(onHosts ? 'host1' : 'pod1.1'),
      receiver: lab.endpoint(onHosts ? 'host2' : 'pod2.1'),
      hostNamespaces: lab.hosts.map(({ namespace }) => namespace),
      directory: labFiles(name).directory,
    }
    if (congestion !== undefined) await setCongestionControl(path, congestion)
    const stateDirectories = overlay ? [] : lab.hosts.map((host) => hostFiles(name, host.name).stateDirectory)
    // Before a peer moves the address to a device of its own.
    const links = await Promise.all(
      lab.hosts.map(({ namespace }, index) => linkTowards(lab.hosts[1 - index]!.underlayAddress, { namespace })),
    )
    const daemons = overlay
      ? await replaceDaemons(lab, overlay, signal)
      : {
          about: describeDaemon(contestant, readStatus(name, 'host1'), underlay),
          pids: forwarder ? await processesOfHosts(lab) : lab.hosts.flatMap(({ daemon }) => daemon?.pid ?? []),
        }
    return {
      ...daemons,
      namespace: path.sender.namespace,
      address: path.receiver.address,
      lab: path,
      stateDirectories,
      signal,
      links,
      respond: (kind) => startResponder(kind, path.receiver),
      features: () => featuresInUse(stateDirectories[0]),
      close: () => lab.down(),
    }
  } catch (error) {
    await lab.down()
    throw error
  }
}

/** Returns what forwards, with its flags, and says which of them have no effect. */
export function describeDaemon(
  { about, daemonArguments = [] }: Contestant,
  status: Pick<DaemonStatus, 'features' | 'scheduling'> | null,
  underlay: string,
): string {
  const gso = status?.features['tunnel-gso']
  const isRealtime = daemonArguments.some((word) => word.endsWith('realtime'))
  const notes = [
    ...(daemonArguments.includes('--tunnel-gso') && gso?.on === false
      ? [`tunnel GSO is not used on ${underlay}: ${gso.why}`]
      : []),
    ...(isRealtime && status?.scheduling?.priority !== 'realtime' ? ['the priority is refused'] : []),
  ]
  return [about, ...daemonArguments, ...notes.map((note) => `(${note})`)].join(' ')
}

async function processesOfHosts({ hosts }: Lab): Promise<number[]> {
  const lists = await Promise.all(hosts.map(({ namespace }) => run(['ip', 'netns', 'pids', namespace])))
  return lists.flatMap((list) => list.match(/\d+/g) ?? []).map(Number)
}

async function featuresInUse(stateDirectory: string | undefined): Promise<string[]> {
  if (stateDirectory === undefined) return []
  const { status } = await findStatus({ stateDirectory })
  return Object.entries(status.features).flatMap(([name, { on }]) => (on ? [name] : []))
}

// The table of what can forward the packets, and the lab of each: two hosts with one pod each, joined by one link.

import type { IpFamily } from '../../base/ip-family.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { readStatus } from '../daemon-process.ts'
import { Lab } from '../lab.ts'
import { hostFiles } from '../lab-state.ts'
import type { LabOptions, UnderlayKind } from '../plan.ts'
import { linkTowards } from './machine.ts'
import type { TestPath } from './measures.ts'
import { type OtherOverlay, replaceDaemons } from './peers.ts'
import { unusedGsoNote } from './report.ts'
import { startResponder } from './responders.ts'
import type { BenchEntry, BenchMachine } from './result.ts'

export interface Contestant extends Partial<Pick<LabOptions, 'kernel' | 'backend' | 'daemonArguments'>> {
  readonly about: string
  /** True if the load runs on the hosts, not in the pods. */
  readonly onHosts?: true
  readonly overlay?: OtherOverlay
}

const ours = (...daemonArguments: string[]): Contestant => ({ about: 'flannelette', daemonArguments })

export const CONTESTANTS = {
  kernel: { about: 'kernel VXLAN with outer UDP checksums', kernel: ['host1', 'host2'] },
  ours: { about: 'flannelette' },
  'tunnel-gso': ours('--tunnel-gso'),
  'four-workers': ours('--workers=4'),
  'to-kernel': { about: 'flannelette sends, kernel VXLAN receives', kernel: ['host2'] },
  'gso-to-kernel': { about: 'as to-kernel, with', kernel: ['host2'], daemonArguments: ['--tunnel-gso'] },
  'from-kernel': { about: 'kernel VXLAN sends, flannelette receives', kernel: ['host1'] },
  udp: { about: 'flannelette, backend udp', backend: 'udp' },
  plain: ours('--driver=plain'),
  dgram: ours('--driver=dgram'),
  raw: ours('--driver=raw'),
  'host-gw': { about: 'routes without a tunnel', backend: 'host-gw' },
  bare: { about: 'the link alone, from host to host', backend: 'host-gw', onHosts: true },
} satisfies Record<string, Contestant>

export interface BenchSetting {
  readonly underlay: UnderlayKind
  /** Of pods and underlay. */
  readonly family: IpFamily
  /** Of the underlay. */
  readonly mtuBytes: number
}

/** A contestant that is ready to be measured. */
export interface OpenContestant extends TestPath, Pick<BenchEntry, 'about' | 'links'> {
  /** The receiving machine, if it is another one. */
  readonly machine?: BenchMachine
  features(): Promise<string[]>
  close(): Promise<unknown>
}

/** Brings up the lab `name` for a contestant. @throws FlanneletteError as `Lab.up` */
export async function openInLab(
  name: string,
  contestant: Contestant,
  setting: BenchSetting,
  signal: AbortSignal,
): Promise<OpenContestant> {
  const { about, onHosts, overlay, ...shape } = contestant
  const { underlay, family, mtuBytes } = setting
  const options = { ...shape, name, hosts: 2, pods: 1, direct: true, underlay, family, directMtuBytes: mtuBytes }
  const lab = await Lab.up(options, { owned: true, signal })
  try {
    const to = lab.endpoint(onHosts ? 'host2' : 'pod2.1')
    const stateDirectories = overlay ? [] : lab.hosts.map((host) => hostFiles(name, host.name).stateDirectory)
    const daemons = overlay
      ? await replaceDaemons(lab, overlay, signal)
      : {
          about:
            [about, ...(shape.daemonArguments ?? [])].join(' ') + unusedGsoNote(readStatus(name, 'host1'), underlay),
          pids: lab.hosts.flatMap(({ daemon }) => daemon?.pid ?? []),
        }
    return {
      ...daemons,
      namespace: lab.namespace(onHosts ? 'host1' : 'pod1.1'),
      address: to.address,
      stateDirectories,
      signal,
      links: await Promise.all(
        lab.hosts.map(({ namespace }, index) => linkTowards(lab.hosts[1 - index]!.underlayAddress, { namespace })),
      ),
      respond: (kind) => startResponder(kind, to),
      features: () => featuresInUse(stateDirectories[0]),
      close: () => lab.down(),
    }
  } catch (error) {
    await lab.down()
    throw error
  }
}

async function featuresInUse(stateDirectory: string | undefined): Promise<string[]> {
  if (stateDirectory === undefined) return []
  const { status } = await findStatus({ stateDirectory })
  return Object.entries(status.features).flatMap(([name, { on }]) => (on ? [name] : []))
}

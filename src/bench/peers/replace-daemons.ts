// Other userspace overlays. Each replaces the daemons of a lab, so that it has the same hosts, link, bridges and pods.
import { FlanneletteError } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { attempt, firstLine, inNamespace } from '../../host/command.ts'
import { batch, showJson } from '../../host/ip.ts'
import { endProcesses } from '../../host/process.ts'
import { lastLine, startInNamespace } from '../../learn/lab/daemon-process.ts'
import type { Lab } from '../../learn/lab/lab.ts'
import { labFiles } from '../../learn/lab/lab-state.ts'
import { DAEMON_GRACE_MS } from '../../learn/lab/lifecycle.ts'
import { pollUntil } from '../../learn/lab/polling.ts'
import { FLANNELD, NEBULA, type PeerSite, WIREGUARD_GO } from './overlay.ts'
import { OVS } from './ovs.ts'

const START_LIMIT_MS = 20_000
const POLL_MS = 100

export const OTHER_OVERLAYS = { nebula: NEBULA, 'wireguard-go': WIREGUARD_GO, flanneld: FLANNELD, ovs: OVS } as const

export interface OtherOverlay {
  readonly name: keyof typeof OTHER_OVERLAYS
  /** A name in PATH, or a path. */
  readonly program: string
}

/** Replaces the daemons of a lab with two hosts, host-gw and IPv4. @throws FlanneletteError `host-command` */
export async function replaceDaemons(lab: Lab, { name, program }: OtherOverlay, signal?: AbortSignal) {
  const overlay = OTHER_OVERLAYS[name]
  await endProcesses(
    lab.hosts.flatMap(({ daemon }) => daemon ?? []),
    DAEMON_GRACE_MS,
  )
  const sites = lab.hosts.map((_, index) => siteOf(lab, index, signal))
  const pids: number[] = []
  for (const site of sites) {
    await site.retry(['ip', 'route', 'flush', site.other.subnet])
    const argv = ['env', ...(overlay.environment?.(site) ?? []), program, ...(await overlay.prepare(site, lab))]
    pids.push(startInNamespace(site.namespace, argv, site.file(`${site.name}.log`)).pid)
  }
  for (const site of sites) {
    await site.retry(['ip', 'link', 'show', overlay.device(site, lab)])
    await overlay.configure?.(site, overlay.device(site, lab))
  }
  await sites[0]!.retry(inNamespace(lab.namespace('pod1.1'), ['ping', '-c1', '-W1', lab.endpoint('pod2.1').address]))
  for (const site of sites) {
    const [link] = await showJson<{ mtu: number }>('ip', ['link', 'show', overlay.device(site, lab)], site)
    await batch('ip', [`link set dev eth0 mtu ${link!.mtu}`], lab.endpoint(`pod${site.number}.1`))
  }
  const { stdout, stderr } = await attempt([program, '--version'])
  const version = firstLine(stdout + stderr).replace(/.* /, '')
  return { pids, about: `${name} ${version}; ${overlay.about}` }
}

function siteOf(lab: Lab, index: number, signal?: AbortSignal): PeerSite {
  const host = lab.hosts[index]!
  const file = (name: string) => `${labFiles(lab.name).directory}/${name}`
  const retry = async (argv: readonly string[]) => {
    const succeeds = async () => (await lab.exec(host.name, argv, { signal })).exitCode === 0
    if (await pollUntil(succeeds, { limitMs: START_LIMIT_MS, pollMs: POLL_MS })) return
    const log = lastLine(file(`${host.name}.log`)) || 'empty'
    const message = `\`${shellCommand(...argv)}\` keeps failing on ${host.name}; the log: ${log}`
    throw new FlanneletteError('host-command', message)
  }
  return { ...host, number: index + 1, other: lab.hosts[1 - index]!, file, retry }
}

// The parts of the machine that a kubelet, kube-proxy or containerd would change if a node did not confine them.
// The network is not among them: a run has its own, in which run-tests.mjs looks for leftovers.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { attempt } from '../../../src/host/command.ts'
import { CGROUPS } from './workspace.ts'

const SETTINGS = [
  '/proc/sys/vm/overcommit_memory',
  '/proc/sys/vm/panic_on_oom',
  '/proc/sys/kernel/panic',
  '/proc/sys/kernel/panic_on_oops',
  '/proc/sys/kernel/keys/root_maxkeys',
  '/proc/sys/kernel/keys/root_maxbytes',
  '/proc/sys/kernel/hostname',
  '/proc/sys/net/netfilter/nf_conntrack_max',
  '/proc/sys/net/netfilter/nf_conntrack_buckets',
]
const FOLDERS = ['/etc/cni/net.d', '/opt/cni/bin', '/var/lib/kubelet', '/var/lib/containerd', '/var/log/pods']

export async function machineState(): Promise<object> {
  return {
    settings: SETTINGS.filter(existsSync).map((path) => `${path}: ${readFileSync(path, 'utf8')}`),
    files: FOLDERS.filter(existsSync).map((path) => [path, readdirSync(path)]),
    cgroups: await findCgroups('(', '-name', 'flannelette-*', '-prune', ')', '-o', '-name', 'kubepods', '-print'),
  }
}

/** Returns the cgroups of the cluster with that folder. */
export function cgroupsOf(folder: string): Promise<string[]> {
  return findCgroups('-name', `${basename(folder)}-*`, '-prune', '-print')
}

async function findCgroups(...expression: string[]): Promise<string[]> {
  // find fails when another process removes a cgroup meanwhile, and still lists the rest.
  const { stdout } = await attempt(['find', CGROUPS, ...expression])
  return stdout.split('\n').filter(Boolean).sort()
}

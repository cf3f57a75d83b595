// The commands whose cost may grow with the host, and how one run of them is measured.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { attempt } from '../../src/host/command.ts'
import { programOf } from '../../test/support/compat/releases.ts'
import { clusterIp } from '../../test/support/firewall/service-rules.ts'
import { numberedPeer } from '../../test/support/host/peer-lease.ts'
import { readUsage } from '../usage.ts'
import { STATE_DIRECTORY } from './daemon.ts'
import { ownPod, podOfPeer } from './host.ts'

const LIMIT_MS = 600_000
/** This command is measured until it says that it traces. */
export const TRACE_START = 'trace --connections, start'
const CNI_CONFIG = { cniVersion: '1.0.0', name: 'cbr0', type: 'flannel', dataDir: '/run/cni/flannel' }
const CNI_SCRIPT = `export CNI_CONTAINERID=bench CNI_NETNS=/run/netns/bench CNI_IFNAME=eth0 CNI_PATH=/usr/lib/cni
  ip netns add bench
  for command in ADD DEL; do echo "$1" | CNI_COMMAND=$command "$2" "$3"; done
  ip netns delete bench`

function ofNode(...words: string[]): (build: string) => string[] {
  return (build) => [process.execPath, programOf(build), ...words, `--state-dir=${STATE_DIRECTORY}`]
}

/** By name: the command line for a build. */
export const COMMANDS: Readonly<Record<string, (build: string) => string[]>> = {
  status: ofNode('status'),
  nodes: ofNode('nodes'),
  history: ofNode('history'),
  doctor: ofNode('doctor'),
  'doctor --peers': ofNode('doctor', '--peers'),
  ping: ofNode('ping', numberedPeer(1).publicIp),
  why: ofNode('why', ownPod(1), podOfPeer(1), '--tcp=80'),
  'why, to a Service': ofNode('why', ownPod(1), clusterIp(50), '--tcp=80'),
  [TRACE_START]: ofNode('trace', '--connections'),
  trace: ofNode('trace', '--for=1s'),
  'trace --connections': ofNode('trace', '--connections', '--for=1s'),
  'CNI ADD and DEL': (build) => {
    const config = JSON.stringify({ ...CNI_CONFIG, ipam: { dataDir: '/run/cni/networks' } })
    return ['sh', '-ec', CNI_SCRIPT, 'sh', config, process.execPath, `${build}/dist/src/flannelette-cni.cjs`]
  },
}

interface Cost {
  /** With that of all child processes. */
  readonly cpuSeconds: number
  readonly seconds: number
}

/** @throws Error if the command fails */
export async function measureCommand(argv: readonly string[]): Promise<Cost> {
  const before = { cpuMs: readUsage(process.pid).cpuMs, ms: performance.now() }
  const { exitCode, stdout, stderr } = await attempt(argv, { timeoutMs: LIMIT_MS })
  if (exitCode !== 0) throw new Error(`${argv.join(' ')}: exit code ${exitCode}\n${stdout}${stderr}`)
  return {
    cpuSeconds: (readUsage(process.pid).cpuMs - before.cpuMs) / 1000,
    seconds: (performance.now() - before.ms) / 1000,
  }
}

/** Measures a command until its first message, and kills it then. */
export async function measureStart([program = '', ...words]: readonly string[]): Promise<Cost> {
  const startMs = performance.now()
  const command = spawn(program, words, { stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(command, 'exit')
  const [message] = await once(command.stderr, 'data')
  const cost = { cpuSeconds: readUsage(command.pid!).cpuMs / 1000, seconds: (performance.now() - startMs) / 1000 }
  command.kill('SIGKILL')
  await exited
  if (!String(message).startsWith('tracing')) throw new Error(String(message))
  return cost
}

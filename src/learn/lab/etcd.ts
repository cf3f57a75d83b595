// The etcd of a lab with `--etcd`. It runs on host1, and each other host has a proxy to it at etcdctl's default endpoint.
// ETCDCTL_ENDPOINTS would not do: etcdctl refuses `--endpoints` beside that variable. All end with their namespaces.
import { makeDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { attempt, isInstalled, MissingProgramError, run } from '../../host/command.ts'
import { lastLine, startInNamespace } from './daemon-process.ts'
import { hostFiles } from './lab-state.ts'
import { ETCD_PORT, etcdUrlOf, type HostPlan, type LabPlan } from './plan.ts'
import { pollUntil } from './polling.ts'

const START_LIMIT_MS = 60_000
const POLL_MS = 50
const LOOPBACK = `127.0.0.1:${ETCD_PORT}`

/** @throws MissingProgramError with the package */
export function requireEtcdPrograms(): void {
  const missing = ['etcd', 'etcdctl'].find((program) => !isInstalled(program))
  if (missing !== undefined) throw new MissingProgramError(missing)
}

/** Starts the server and the proxies that do not run. @throws FlanneletteError `lab-state` */
export async function startLabEtcd(plan: LabPlan, signal?: AbortSignal): Promise<void> {
  const [first, ...others] = plan.hosts as [HostPlan, ...HostPlan[]]
  const url = etcdUrlOf(plan)
  const server = [
    `--name=${first.name}`,
    `--data-dir=${hostFiles(plan.name, first.name).directory}/etcd`,
    `--listen-client-urls=${url},http://${LOOPBACK}`,
    `--advertise-client-urls=${url}`,
  ]
  await startOn(plan.name, first, server, signal)
  // `etcd gateway` would be lighter, but that of 3.4 cannot reach an IPv6 address.
  const proxy = ['grpc-proxy', 'start', `--endpoints=${url}`, `--listen-addr=${LOOPBACK}`]
  await Promise.all(others.map((host) => startOn(plan.name, host, proxy, signal)))
}

/** @throws FlanneletteError `host-command` */
export async function putLabConfig({ hosts }: LabPlan, config: string): Promise<void> {
  const words = ['etcdctl', `--command-timeout=${START_LIMIT_MS}ms`, 'put', '/coreos.com/network/config', config.trim()]
  await run(withoutOperatorVariables(words), { namespace: hosts[0]!.namespace, timeoutMs: START_LIMIT_MS })
}

async function startOn(lab: string, host: HostPlan, flags: readonly string[], signal?: AbortSignal): Promise<void> {
  if (await isListening(host)) return
  const { directory } = hostFiles(lab, host.name)
  makeDirectory(directory)
  const log = `${directory}/etcd.log`
  const program = startInNamespace(host.namespace, withoutOperatorVariables(['etcd', ...flags]), log)
  if (await pollUntil(() => isListening(host), { limitMs: START_LIMIT_MS, pollMs: POLL_MS, program, signal })) return
  throw new FlanneletteError('lab-state', `etcd did not start on ${host.name}: ${lastLine(log)}`, {
    remedy: `Check that ${directory} has 130 MB free, or leave out --etcd.`,
  })
}

async function isListening({ namespace }: HostPlan): Promise<boolean> {
  const { stdout } = await attempt(['ss', '-Hltn', 'src', LOOPBACK], { namespace })
  return stdout.trim() !== ''
}

/** Variables may name the operator's own etcd, or a proxy. etcd 3.4 runs on ARM only if it is told to. */
function withoutOperatorVariables(words: readonly string[]): string[] {
  return ['env', '-i', `PATH=${process.env.PATH}`, `ETCD_UNSUPPORTED_ARCH=${process.arch}`, ...words]
}

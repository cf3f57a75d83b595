// Runs a tunnel program on a host of a lab, where it takes the place of the daemon.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { inNamespace, isInstalled, MissingProgramError } from '../../../host/command.ts'
import { batch, type LinkInfo, showJson } from '../../../host/ip.ts'
import { isFlannelDevice } from '../../../host/links.ts'
import { identify, type ProcessIdentity } from '../../../host/process.ts'
import { LAB_BACKEND_ROWS } from '../backends.ts'
import { hostFiles, type LabHost, labFiles } from '../lab-state.ts'
import type { LabOptions } from '../plan.ts'
import { installTunnel, type TunnelProgram } from './program.ts'

export interface RunningTunnel {
  readonly process: ProcessIdentity
  readonly ended: Promise<{ readonly exitCode: number | null; readonly signal: NodeJS.Signals | null }>
}

/** The example reads leases from files, and speaks VXLAN over IPv4 with flannel's defaults. @throws FlanneletteError */
export function checkTunnelLab({ backend, backendKeys, directRouting, etcd, family }: LabOptions): void {
  const refuse = (flag: string): never => {
    throw usageError(`the example tunnel cannot run in a lab with ${flag}`, `Start a lab without ${flag}.`)
  }
  if (LAB_BACKEND_ROWS[backend].nextHop !== 'vtep-mac') refuse(`--backend ${backend}`)
  if (backendKeys !== undefined) refuse('--backend-keys')
  if (directRouting) refuse('--direct-routing')
  if (etcd) refuse('--etcd')
  if (family !== 'ipv4') refuse(`--family ${family}`)
  if (!isInstalled('ethtool')) throw new MissingProgramError('ethtool')
}

/** Starts the program on a host whose daemon has ended. It prints to the output of this process. */
export async function spawnTunnel(lab: string, host: LabHost, program: TunnelProgram): Promise<RunningTunnel> {
  const files = hostFiles(lab, host.name)
  rmSync(files.statusFile, { force: true })
  await deleteDaemonDevices(host)
  const command = installTunnel(program, `${files.directory}/tunnel`)
  const leases = `${labFiles(lab).store}/subnets`
  const { flags = [] } = program
  const [file = '', ...words] = inNamespace(host.namespace, [...command, leases, host.underlayAddress, ...flags])
  const child = spawn(file, words, { stdio: ['ignore', 'inherit', 'inherit'] })
  await once(child, 'spawn')
  const identity = identify(child.pid!)
  if (identity === null) throw new FlanneletteError('lab-state', `cannot start a process on ${host.name}`)
  return { process: identity, ended: once(child, 'exit').then(([exitCode, signal]) => ({ exitCode, signal })) }
}

/** A daemon leaves its device behind, which holds the name and the routes, and with the kernel's VXLAN also the port. */
async function deleteDaemonDevices({ namespace }: LabHost): Promise<void> {
  const links = await showJson<LinkInfo>('ip', ['link', 'show'], { namespace })
  const devices = links.filter(({ ifname }) => isFlannelDevice(ifname))
  const commands = devices.map(({ ifname }) => `link delete ${ifname}`)
  await batch('ip', commands, { namespace })
}

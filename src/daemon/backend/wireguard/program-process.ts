// The process of WireGuard's userspace program. It is started as wg-quick(8) starts it, with the name of the device as its
// only argument, and puts itself into the background. It is no child of the daemon, and outlives it.
import { spawn } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { makeDirectory } from '../../../base/directories.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { orNull } from '../../../base/or-null.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { sanitize } from '../../../base/text.ts'
import { WIREGUARD_SOCKET_DIRECTORY } from '../../../config/flag-table.ts'
import type { WireguardOptions } from '../../../config/wireguard-options.ts'
import { batch } from '../../../host/ip.ts'
import { endProcesses, identify, type ProcessIdentity, sharesNetwork } from '../../../host/process.ts'

export type ProgramOptions = Pick<WireguardOptions, 'program' | 'socketDirectory'>

/** Time for the program to go into the background, milliseconds. */
const START_LIMIT_MS = 10_000
/** Time for a program to end after SIGTERM, or after the deletion of its device, milliseconds. */
export const END_LIMIT_MS = 1000
/** Time for the output of a failed start to arrive, milliseconds. */
const OUTPUT_MS = 200
/** Characters at the end of the output that are kept. */
const OUTPUT_LENGTH = 4096

/** @throws FlanneletteError `host-command` with the program's last line */
export async function startProgram(device: string, options: ProgramOptions): Promise<void> {
  const failure = await runToExit(commandOf(device, options))
  if (failure === null) return
  const { program } = options
  const needs = `Check that /dev/net/tun exists and that ${WIREGUARD_SOCKET_DIRECTORY} is writable. The program must also go into the background by itself.`
  throw new FlanneletteError('host-command', `\`${shellCommand(program, device)}\` failed: ${failure}`, {
    remedy: program === 'wireguard-go' ? needs : `${needs} Set --wireguard-program to a build of wireguard-go.`,
  })
}

/** The programs have no option for the directory of their socket, so another one is mounted there. */
function commandOf(device: string, { program, socketDirectory }: ProgramOptions): readonly [string, ...string[]] {
  if (socketDirectory === WIREGUARD_SOCKET_DIRECTORY) return [program, device]
  for (const directory of [socketDirectory, WIREGUARD_SOCKET_DIRECTORY]) makeDirectory(directory)
  const script = `mount -n --bind "$0" ${WIREGUARD_SOCKET_DIRECTORY} && exec "$@"`
  return ['unshare', '--mount', '--propagation', 'slave', 'sh', '-c', script, socketDirectory, program, device]
}

/** Resolves with why the command failed, `null` if it succeeded. */
function runToExit([program, ...args]: readonly [string, ...string[]]): Promise<string | null> {
  // Its own session keeps the signals for the daemon's process group away. The daemon's variables may hold passwords.
  const child = spawn(program, args, {
    cwd: '/',
    env: { PATH: process.env.PATH },
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: START_LIMIT_MS,
    killSignal: 'SIGKILL',
  })
  const streams = [child.stdout, child.stderr]
  let output = ''
  for (const stream of streams) {
    stream?.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_LENGTH)
    })
  }
  return new Promise<string | null>((resolve) => {
    child.on('error', (error) => resolve(error.message))
    child.on('exit', (code, signal) => {
      if (code === 0) resolve(null)
      else if (child.killed) resolve('it stayed in the foreground')
      else setTimeout(() => resolve(lastLine(output) ?? `exit code ${code ?? signal}`), OUTPUT_MS)
    })
  }).finally(() => {
    for (const stream of streams) stream?.destroy()
  })
}

/** Leaves out the box in which wireguard-go recommends the kernel's module, and the time, which would make each failure new. */
function lastLine(output: string): string | null {
  const line = output.split('\n').findLast((text) => /^\s*[^\s\u2500-\u257f]/.test(text))
  return line === undefined ? null : sanitize(line.replace(/^.*\d\d:\d\d:\d\d /, ''), 200)
}

/** Deletes a device of either implementation. Resolves when its program, if that is visible, has released the port. */
export async function deleteDevice(device: string): Promise<void> {
  const program = findProgram(device)
  await batch('ip', [`link delete dev ${device}`])
  if (program !== null) await endProcesses([program], END_LIMIT_MS)
}

/** Returns the process of this network namespace that was started for the TUN device and has it open, if it is visible. */
export function findProgram(device: string): ProcessIdentity | null {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  const pid = pids.map(Number).find((candidate) => holdsDevice(candidate, device))
  return pid === undefined ? null : identify(pid)
}

/** A process or a descriptor may be gone at any time. */
function holdsDevice(pid: number, device: string): boolean {
  const textOf = (path: string) => orNull(() => readFileSync(`/proc/${pid}/${path}`, 'latin1')) ?? ''
  if (!textOf('cmdline').includes(`\0${device}\0`) || !sharesNetwork(pid)) return false
  const descriptors = orNull(() => readdirSync(`/proc/${pid}/fdinfo`)) ?? []
  return descriptors.some((fd) => textOf(`fdinfo/${fd}`).includes(`iff:\t${device}\n`))
}

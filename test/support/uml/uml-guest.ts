// A second kernel for tests: Debian's user-mode Linux as an ordinary process on the machine's files, which it can only read.
// `vec0` is its underlay, a TAP in a separate network namespace outside; a second TAP carries the commands of tests, so that
// they work whatever a test does to the underlay.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { type CommandResult, inNamespace } from '../../../src/host/command.ts'
import { ip } from '../host/own-namespace.ts'
import { ROOT } from '../rules/source-tree.ts'

export const OUTSIDE = '192.0.2.1'
export const GUEST = '192.0.2.2'
/** The TAP outside. */
export const UNDERLAY_DEVICE = 'uml0'

const CONTROL_DEVICE = 'uml1'
const CONTROL_OUTSIDE = '198.51.100.1/30'
const CONTROL_GUEST = '198.51.100.2'
const AGENT_PORT = 7100
/** The client of the agent in the guest, which ends with its connection: bash connects, cat reads. */
const CLIENT = `exec 3<>/dev/tcp/${CONTROL_GUEST}/${AGENT_PORT} && printf '%s\\n' "$1" >&3 && exec cat <&3`
/** Exit code of a program that was killed, or whose exit code is unknown. */
const NO_ANSWER = 255
export const UML_KERNEL = '/usr/bin/linux.uml'
export const UML_MODULES = '/usr/lib/uml/modules'
const MEMORY = '768M'
const BOOT_LIMIT_MS = 100_000
const COMMAND_LIMIT_MS = 90_000
const PROBE_INTERVAL_MS = 100
/** Runs a program as process 1 of new process and mount namespaces. It ends also when the test run is killed. */
export const OWN_PROCESSES: readonly string[] =
  'setpriv --pdeathsig KILL unshare --mount --propagation private --pid --fork --kill-child --mount-proc'.split(' ')

/** Why no guest can be booted here; `null` when one can. */
export function guestObstacle(): string | null {
  if (process.getuid?.() !== 0) return 'needs root'
  try {
    return readdirSync(UML_MODULES).length > 0 ? null : `${UML_MODULES} is empty`
  } catch {
    return `no user-mode Linux (Debian package user-mode-linux, amd64 only; this is ${process.arch})`
  }
}

/** A program, in the guest or in a namespace outside. */
export interface RunningProgram {
  /** Its output; `exitCode` is `null` while it runs. */
  readonly output: { stdout: string; stderr: string; exitCode: number | null }
  readonly ended: Promise<CommandResult>
  kill(): void
}

/** Where programs run. */
export interface Place {
  /** Address on the underlay. */
  readonly address: string
  start(argv: readonly string[]): RunningProgram
}

/** Runs a program to its end. @throws Error when it does not end in time */
export async function runIn(place: Place, argv: readonly string[]): Promise<CommandResult> {
  const program = place.start(argv)
  const limit = AbortSignal.timeout(COMMAND_LIMIT_MS)
  limit.addEventListener('abort', () => program.kill())
  const result = await program.ended
  if (limit.aborted) throw new Error(`did not end within the time limit: ${argv.join(' ')}`)
  return result
}

/** Runs a program that must succeed, and returns its standard output. */
export async function mustRunIn(place: Place, argv: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runIn(place, argv)
  if (exitCode !== 0) throw new Error(`${argv.join(' ')}: exit ${exitCode}: ${stderr}`)
  return stdout
}

/** Loads a module of the guest's kernel, `sch_netem` for example, and what it needs. */
export async function loadModule(guest: UmlGuest, name: string): Promise<void> {
  await mustRunIn(guest, ['modprobe', '-d', '/run/modules', name])
}

export class UmlGuest implements Place {
  readonly address = GUEST
  /** The namespace outside that holds both TAPs. */
  readonly namespace: string
  /** Empty here; in the mount namespace of the guest's kernel a file system in memory is mounted on it. */
  readonly #directory = mkdtempSync(join(tmpdir(), 'flannelette-guest-'))
  readonly #kernel: ChildProcess
  readonly #ended: Promise<unknown>
  readonly #clients = new Set<ChildProcess>()
  #console = ''

  private constructor(namespace: string) {
    this.namespace = namespace
    makeTap(namespace, UNDERLAY_DEVICE, `${OUTSIDE}/24`)
    makeTap(namespace, CONTROL_DEVICE, CONTROL_OUTSIDE)
    this.#kernel = startKernel(namespace, this.#directory)
    this.#ended = once(this.#kernel, 'close')
    for (const stream of [this.#kernel.stdout!, this.#kernel.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#console += text
      })
    }
  }

  /** Resolves when the guest answers; the caller stops it. @throws Error with the console's text */
  static async boot(): Promise<UmlGuest> {
    const namespace = `flx-uml-${process.pid}`
    ip('netns', 'add', namespace)
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    const guest = new UmlGuest(namespace)
    try {
      await guest.#answering()
      return guest
    } catch (error) {
      await guest.stop()
      throw error
    }
  }

  /** The output of the guest's kernel and its first process. */
  get console(): string {
    return this.#console
  }

  /** The place outside, on the other side of the underlay. */
  get outside(): Place {
    return { address: OUTSIDE, start: (argv) => startOutside(this.namespace, argv) }
  }

  start(argv: readonly string[]): RunningProgram {
    const output = emptyOutput()
    const client = spawnIn(this.namespace, ['bash', '-c', CLIENT, 'guest-client', JSON.stringify(argv)])
    this.#clients.add(client.on('close', () => this.#clients.delete(client)))
    client.stderr.resume() // bash prints an error when the guest does not answer
    createInterface({ input: client.stdout }).on('line', (line) => {
      const { stdout = '', stderr = '', exitCode } = JSON.parse(line) as Partial<CommandResult>
      output.stdout += stdout
      output.stderr += stderr
      output.exitCode = exitCode ?? output.exitCode
    })
    return running(client, output, () => NO_ANSWER)
  }

  /** Ends the guest at once, and removes its namespace and directory. */
  async stop(): Promise<void> {
    for (const client of this.#clients) client.kill('SIGKILL')
    this.#kernel.kill('SIGKILL')
    await this.#ended
    ip('netns', 'delete', this.namespace)
    rmdirSync(this.#directory)
  }

  async #answering(): Promise<void> {
    const deadline = performance.now() + BOOT_LIMIT_MS
    const probes: RunningProgram[] = []
    try {
      for (;;) {
        if (this.#kernel.exitCode !== null) throw new Error(`the guest ended: ${this.#console}`)
        if (performance.now() > deadline) throw new Error(`the guest does not answer: ${this.#console}`)
        // A busy guest answers an earlier probe after the next one has been sent.
        probes.push(this.start(['true']))
        await Promise.race([...probes.slice(-1).map(({ ended }) => ended), pause(5 * PROBE_INTERVAL_MS)])
        if (probes.some(({ output }) => output.exitCode === 0)) return
        await pause(PROBE_INTERVAL_MS)
      }
    } finally {
      for (const probe of probes) probe.kill()
    }
  }
}

function makeTap(namespace: string, name: string, address: string): void {
  ip('-n', namespace, 'tuntap', 'add', 'mode', 'tap', 'name', name, 'vnet_hdr')
  ip('-n', namespace, 'address', 'add', address, 'dev', name)
  ip('-n', namespace, 'link', 'set', name, 'up')
}

function startKernel(namespace: string, directory: string): ChildProcess {
  const kernel = [
    UML_KERNEL,
    `mem=${MEMORY}`,
    'root=/dev/root',
    'rootfstype=hostfs',
    'rootflags=/',
    'ro',
    'quiet',
    `init=${join(ROOT, 'test/support/uml/guest-init.sh')}`,
    `guest_node=${process.execPath}`,
    `guest_agent=${join(ROOT, 'test/support/uml/guest-agent.mjs')}`,
    `guest_control=${CONTROL_GUEST}/30`,
    `guest_underlay=${GUEST}/24`,
    `vec0:transport=tap,ifname=${UNDERLAY_DEVICE},depth=128,gro=1`,
    `vec1:transport=tap,ifname=${CONTROL_DEVICE},depth=16`,
  ]
  const [program = '', ...args] = umlCommand(namespace, directory, kernel)
  return spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
}

/**
 * Returns the command that runs a kernel with its arguments, with the standard streams as its console. It is process 1 of a
 * process namespace, so that its processes end with it. In its mount namespace, a file system in memory on `directory` holds its
 * memory and its sockets.
 */
export function umlCommand(namespace: string, directory: string, kernel: readonly string[]): string[] {
  const environment = ['env', '-i', `PATH=${process.env.PATH}`, `HOME=${directory}`, `TMPDIR=${directory}`]
  const script = `mount -t tmpfs tmpfs ${directory} && exec ip netns exec ${namespace} "$@"`
  const settings = ['con=null', 'con0=fd:0,fd:1', `uml_dir=${directory}/`]
  return [...environment, ...OWN_PROCESSES, 'bash', '-c', script, 'uml-guest', ...kernel, ...settings]
}

function startOutside(namespace: string, argv: readonly string[]): RunningProgram {
  const child = spawnIn(namespace, argv)
  const output = emptyOutput()
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      output[name] += text
    })
  }
  return running(child, output, (code) => code ?? NO_ANSWER)
}

function spawnIn(namespace: string, argv: readonly string[]) {
  const [program = '', ...args] = inNamespace(namespace, argv)
  return spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
}

function emptyOutput(): RunningProgram['output'] {
  return { stdout: '', stderr: '', exitCode: null }
}

function running(
  child: ChildProcess,
  output: RunningProgram['output'],
  exitCodeOf: (code: number | null) => number,
): RunningProgram {
  const ended = once(child, 'close').then(([code]) => {
    output.exitCode ??= exitCodeOf(code as number | null)
    return { ...output, exitCode: output.exitCode }
  })
  return { output, ended, kill: () => void child.kill('SIGKILL') }
}

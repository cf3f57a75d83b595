// A second kernel for tests: that of Debian in QEMU, on the machine's files, which it can only read. It forwards IPv4, and has
// only the modules that a test loads. A link of its own carries the commands, so they work whatever a test does to the others.
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type CommandResult, isInstalled } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'
import { makeInitramfs } from './initramfs.ts'
import { MachineProcess } from './machine-process.ts'
import { mustRunIn, type Place, type RunningProgram, spawnInNamespace, UNKNOWN_EXIT_CODE } from './place.ts'
import { ARCHITECTURES, makeTap, qemuCommand } from './qemu.ts'

/** unpack-kernel.sh fills it. */
export const KERNEL_TREE = '/var/cache/flannelette-test/guest-kernel'

const CONTROL_TAP = 'tap-control'
const CONTROL_OUTSIDE = '198.51.100.1'
const CONTROL_GUEST = '198.51.100.2'
const AGENT_PORT = 7100
/** A benchmark runs the built copy of this file, in dist/. */
const FOLDER = join(ROOT.replace(/\/dist$/, ''), 'test/support/guests')
const AGENT = [process.execPath, join(FOLDER, 'guest-agent.mjs'), CONTROL_GUEST, String(AGENT_PORT)]
/** The client of the agent in the guest, which ends with its connection: bash connects, cat reads. */
const CLIENT = `exec 3<>/dev/tcp/${CONTROL_GUEST}/${AGENT_PORT} && printf '%s\\n' "$1" >&3 && exec cat <&3`

/** Returns why this machine cannot boot a guest; `null` if it can. */
export function guestObstacle(kernelTree = KERNEL_TREE, npmScript = 'test:part -- uml'): string | null {
  if (process.getuid?.() !== 0) return 'needs root'
  if (process.arch !== 'x64') return 'a guest runs the programs of this machine, and has a kernel for x86-64'
  const programs = [ARCHITECTURES.amd64.program, 'cpio', 'modprobe']
  const missing = existsSync(kernelTree) ? programs.find((program) => !isInstalled(program)) : kernelTree
  return missing === undefined ? null : `${missing} is missing; npm run ${npmScript} installs it`
}

interface Hardware {
  /** Default: 1024. */
  readonly memoryMebibytes?: number
  /** Default: {@link KERNEL_TREE}. */
  readonly kernelTree?: string
  /** Arguments of QEMU for additional devices. They follow the links on the PCI bus. */
  readonly devices?: readonly string[]
}

export interface GuestOptions extends Hardware {
  /** QEMU runs in this network namespace, which can hold one guest. */
  readonly namespace: string
  /** `eth0`, `eth1` and so on: a TAP from `makeTap` or `bridgeToTap`, and the guest's address with its prefix length. */
  readonly links: readonly { readonly tap: string; readonly address: string }[]
}

/** Loads modules of the guest's kernel, `sch_netem` for example, and those that they need. */
export async function loadModules(guest: Place, ...names: string[]): Promise<void> {
  await mustRunIn(guest, ['modprobe', '--dirname', KERNEL_TREE, '--config', '/dev/null', '--all', ...names])
}

export class Guest implements Place {
  readonly #namespace: string
  readonly #machine: MachineProcess
  /** True if it has ended without a call of `stop`. */
  #hasCrashed = false
  #isStopping = false

  private constructor(namespace: string, command: readonly string[]) {
    this.#namespace = namespace
    this.#machine = new MachineProcess(namespace, command)
    void this.#machine.ended.then(() => {
      this.#hasCrashed = !this.#isStopping
    })
  }

  /** Resolves when the guest takes commands; the caller stops it. @throws Error with the text of the console */
  static async boot({ namespace, links, ...hardware }: GuestOptions): Promise<Guest> {
    makeTap(namespace, CONTROL_TAP, `${CONTROL_OUTSIDE}/30`)
    const control = { tap: CONTROL_TAP, address: `${CONTROL_GUEST}/30` }
    const directory = mkdtempSync(join(tmpdir(), 'flannelette-guest-'))
    let guest: Guest | undefined
    try {
      guest = new Guest(namespace, prepareBoot(directory, [...links, control], AGENT, [], hardware))
      await guest.#machine.readUntil(/the agent is listening\n/, 'the boot')
      return guest
    } catch (error) {
      await guest?.stop()
      throw error
    } finally {
      rmSync(directory, { recursive: true })
    }
  }

  get console(): string {
    return this.#machine.console
  }

  start(argv: readonly string[]): RunningProgram {
    const output: RunningProgram['output'] = { stdout: '', stderr: '', exitCode: null }
    const client = spawnInNamespace(this.#namespace, ['bash', '-c', CLIENT, 'guest-client', JSON.stringify(argv)])
    const kill = () => void client.kill('SIGKILL')
    // A kernel that has ended closes no connection.
    void this.#machine.ended.then(kill)
    client.stderr.resume() // bash prints an error when the guest does not answer
    createInterface({ input: client.stdout }).on('line', (line) => {
      const { stdout = '', stderr = '', exitCode } = JSON.parse(line) as Partial<CommandResult>
      output.stdout += stdout
      output.stderr += stderr
      output.exitCode = exitCode ?? output.exitCode
    })
    const ended = once(client, 'close').then(() => {
      output.exitCode ??= UNKNOWN_EXIT_CODE
      if (this.#hasCrashed) throw this.#machine.endedDuring(argv.join(' '))
      return { ...output, exitCode: output.exitCode }
    })
    return { output, ended, kill }
  }

  /** Ends the guest at once. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#machine.kill()
  }
}

/** Writes the initramfs into the directory, and returns the command of QEMU. The guest lives as long as `program`. */
export function prepareBoot(
  directory: string,
  links: GuestOptions['links'],
  program: readonly string[],
  modules: readonly string[] = [],
  { memoryMebibytes = 1024, kernelTree = KERNEL_TREE, devices = [] }: Hardware = {},
): string[] {
  const addresses = links.map(({ address }) => address).join(' ')
  const initramfs = makeInitramfs(directory, {
    tree: kernelTree,
    modules: [ARCHITECTURES.amd64.busModule, 'virtio_net', '9pnet_virtio', '9p', 'tun', ...modules],
    // With this cache the guest does not see later changes to a file that it has read.
    mount: '-t 9p -o ro,trans=virtio,cache=loose,msize=512000 machine',
    init: ['/bin/bash', join(FOLDER, 'guest-init.sh'), addresses, ...program],
  })
  const command = qemuCommand({
    architecture: 'amd64',
    memoryMebibytes,
    kernel: join(kernelTree, 'vmlinux'),
    initramfs,
    kernelArguments: [],
    taps: links.map(({ tap }) => tap),
    rootDevice: ['-virtfs', 'local,path=/,mount_tag=machine,security_model=none,readonly=on,multidevs=remap'],
  })
  return [...command, ...devices]
}

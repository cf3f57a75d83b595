// A WireGuard device that a userspace program implements. The daemon creates the TUN and makes it persistent: while no
// program runs, the route of the pod network still ends there, and no packet of a pod takes the default route unencrypted.

import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { MAX_SOCKET_PATH_BYTES } from '../../../base/local-socket.ts'
import { orNull } from '../../../base/or-null.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { programSocket } from '../../../config/wireguard-options.ts'
import { installRemedy, isInstalled, MissingProgramError } from '../../../host/command.ts'
import { batch, type LinkInfo, readLink } from '../../../host/ip.ts'
import { isAttached } from '../../../host/overlay-link.ts'
import { endProcesses, type ProcessIdentity } from '../../../host/process.ts'
import { DEVICE_ALIAS } from '../../../host/routes/route-entry.ts'
import type { DeviceChange, DeviceState, WireguardDevice } from './device.ts'
import { deleteDevice, END_LIMIT_MS, findProgram, type ProgramOptions, startProgram } from './program-process.ts'
import { changeProgram, NoResponseError, readProgram } from './program-socket.ts'

const END_POLL_MS = 50

export class ProgramDevice implements WireguardDevice {
  readonly implementation = 'program'
  readonly #name: string
  readonly #options: ProgramOptions
  readonly #socket: string
  #process: ProcessIdentity | null = null

  constructor(name: string, options: ProgramOptions) {
    this.#name = name
    this.#options = options
    this.#socket = programSocket(options.socketDirectory, name)
  }

  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  requireTools(): void {
    const { program } = this.#options
    if (!isInstalled(program)) {
      const remedy = installRemedy(program) ?? 'Install the program, or correct --wireguard-program.'
      throw new MissingProgramError(program, 'is missing', remedy)
    }
    if (Buffer.byteLength(this.#socket) > MAX_SOCKET_PATH_BYTES) {
      const message = `the socket ${this.#socket} has more than ${MAX_SOCKET_PATH_BYTES} bytes in its path`
      throw usageError(message, 'Choose a shorter --wireguard-socket-dir.')
    }
    if (existsSync('/dev/net/tun')) return
    throw new FlanneletteError('tun-unavailable', `${program} needs /dev/net/tun, which is missing`, {
      remedy: steps(
        step('Load the kernel module.', sh`modprobe tun`),
        'If the daemon runs in a container, pass /dev/net/tun into the container.',
      ),
    })
  }

  async ensure(link: LinkInfo | null): Promise<boolean> {
    if (link !== null) {
      this.#process = findProgram(this.#name)
      // A device that is down does not show whether a program has it open.
      const mayRun = isAttached(link) || !link.flags.includes('UP')
      if (mayRun && (await this.#probe()) === 'answers') return false
    }
    await this.#endProgram()
    if (link === null) await this.#create()
    else await this.#restart(link)
    this.#process = findProgram(this.#name)
    return true
  }

  read(): Promise<DeviceState> {
    return readProgram(this.#socket)
  }

  apply(change: DeviceChange): Promise<void> {
    return changeProgram(this.#socket, change)
  }

  /** Ends a program that hangs, or has lost its device or its socket. @throws FlanneletteError `device-busy` */
  async #endProgram(): Promise<void> {
    if (this.#process !== null) await endProcesses([this.#process], END_LIMIT_MS)
    this.#process = null
    const deadline = performance.now() + END_LIMIT_MS
    while ((await this.#probe(END_LIMIT_MS)) !== 'gone') {
      if (performance.now() >= deadline) {
        throw new FlanneletteError('device-busy', `${this.#socket} belongs to a program that this daemon cannot use`, {
          remedy: 'Stop that program. If it serves a different network namespace, set --wireguard-socket-dir instead.',
        })
      }
      await pause(END_POLL_MS)
    }
  }

  async #probe(silenceMs?: number): Promise<'answers' | 'hangs' | 'gone'> {
    try {
      await readProgram(this.#socket, silenceMs)
      return 'answers'
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error
      return error.isHung ? 'hangs' : 'gone'
    }
  }

  /** A program can only open a TUN of its own kind: wireguard-go one with one queue, others one with several. */
  async #create(): Promise<void> {
    try {
      await this.#startOnNewTun('')
    } catch (error) {
      await this.#startOnNewTun(' multi_queue').catch(() => Promise.reject(error))
    }
  }

  async #startOnNewTun(queues: string): Promise<void> {
    const name = this.#name
    await batch('ip', [`tuntap add dev ${name} mode tun${queues}`, `link set dev ${name} alias ${DEVICE_ALIAS}`])
    try {
      await startProgram(name, this.#options)
    } catch (error) {
      await deleteDevice(name)
      throw error
    }
  }

  /** A TUN keeps the offloads of an earlier program, whose packets one without virtio-net headers cannot read. */
  async #restart(link: LinkInfo): Promise<void> {
    const hadOffloadHeader = hasOffloadHeader(link)
    await startProgram(this.#name, this.#options)
    if (!hadOffloadHeader || hasOffloadHeader(await readLink(this.#name))) return
    await deleteDevice(this.#name)
    await this.#create()
  }
}

/** linux/if_tun.h */
const IFF_VNET_HDR = 0x4000

function hasOffloadHeader(link: LinkInfo | null): boolean {
  if (link === null) return false
  const reported = link.linkinfo?.info_data?.vnet_hdr
  if (reported !== undefined) return reported === true
  // Linux before 4.17 has the flags only in sysfs.
  const flags = orNull(() => readFileSync(`/sys/class/net/${link.ifname}/tun_flags`, 'latin1'))
  return (Number(flags) & IFF_VNET_HDR) !== 0
}

// The command line of QEMU for every guest and board. It uses KVM where that works, and else emulates the processor.
import { spawnSync } from 'node:child_process'
import { ip } from '../host/own-namespace.ts'

export const ARCHITECTURES = {
  amd64: {
    program: 'qemu-system-x86_64',
    // Newer processors have instructions that are slow to emulate.
    machine: '-cpu Nehalem,+rdrand',
    // On a busy machine the kernel's tests of its timers would fail.
    kernelArguments: 'console=ttyS0 no_timer_check tsc=reliable',
    busModule: 'virtio_pci',
    networkDevice: 'virtio-net-pci,romfile=',
    diskDevice: 'virtio-blk-pci',
  },
  arm64: {
    program: 'qemu-system-aarch64',
    machine: '-M virt -cpu cortex-a53',
    kernelArguments: 'console=ttyAMA0',
    busModule: 'virtio_mmio',
    networkDevice: 'virtio-net-device',
    diskDevice: 'virtio-blk-device',
  },
} as const

export type Architecture = keyof typeof ARCHITECTURES

/** No hardening and no self-tests. With fixed addresses QEMU can reuse what it has translated for an earlier process. */
const LESS_WORK = 'mitigations=off nokaslr norandmaps init_on_alloc=0 cryptomgr.notests'
/** The kernel reboots at once after a panic, which ends QEMU because of `-no-reboot`. */
const END_ON_PANIC = 'oops=panic panic=-1'

/** The last message of a kernel without a root, after it has started all of its drivers. */
const END_OF_BOOT = 'VFS: Unable to mount root fs'
/** KVM needs about a second. If a busy machine needs longer, its guests are emulated, which only costs time. */
const KVM_BOOT_LIMIT_MS = 6000

type Accelerator = 'kvm' | 'tcg'

const acceleratorByKernel = new Map<string, Accelerator>()

interface BootOptions {
  readonly architecture: Architecture
  readonly memoryMebibytes: number
  readonly kernel: string
  readonly kernelArguments: readonly string[]
}

export interface QemuOptions extends BootOptions {
  readonly initramfs: string
  /** The other ends of the guest's links, in the namespace in which QEMU runs. */
  readonly taps: readonly string[]
  /** Arguments of QEMU for the device that holds the root. */
  readonly rootDevice: readonly string[]
}

/** Returns a command whose standard streams are the console, and which ends when the kernel panics. */
export function qemuCommand(options: QemuOptions): string[] {
  const { networkDevice } = ARCHITECTURES[options.architecture]
  const links = options.taps.flatMap((tap) => [
    ...['-netdev', `tap,id=${tap},ifname=${tap},script=no,downscript=no`],
    ...['-device', `${networkDevice},netdev=${tap}`],
  ])
  const accelerator = options.architecture === 'amd64' ? chooseAccelerator(options.kernel) : 'tcg'
  return [...bootCommand(accelerator, options), '-initrd', options.initramfs, ...options.rootDevice, ...links]
}

/** On some machines /dev/kvm opens, but the guest stops with "KVM internal error" while QEMU stays alive. */
function chooseAccelerator(kernel: string): Accelerator {
  const accelerator = acceleratorByKernel.get(kernel) ?? (canBoot('kvm', kernel, KVM_BOOT_LIMIT_MS) ? 'kvm' : 'tcg')
  acceleratorByKernel.set(kernel, accelerator)
  return accelerator
}

/** Returns whether a kernel for amd64 boots in time, up to the point at which it needs a root. Leaves no process. */
export function canBoot(accelerator: Accelerator, kernel: string, limitMs: number): boolean {
  const command = bootCommand(accelerator, { architecture: 'amd64', memoryMebibytes: 512, kernel, kernelArguments: [] })
  const { status, stdout } = spawnSync('setpriv', ['--pdeathsig', 'KILL', ...command], {
    stdio: ['ignore', 'pipe', 'ignore'],
    timeout: limitMs,
    killSignal: 'SIGKILL',
  })
  return status === 0 && stdout.includes(END_OF_BOOT)
}

function bootCommand(accelerator: Accelerator, options: BootOptions): string[] {
  const { program, machine, kernelArguments } = ARCHITECTURES[options.architecture]
  return [
    ...[program, '-accel', accelerator],
    ...`${machine} -m ${options.memoryMebibytes} -nodefaults -display none -no-reboot -serial stdio`.split(' '),
    ...['-kernel', options.kernel],
    ...['-append', [kernelArguments, 'loglevel=1', END_ON_PANIC, LESS_WORK, ...options.kernelArguments].join(' ')],
  ]
}

/** Makes a TAP through which the namespace, with that address and prefix length, reaches a guest. */
export function makeTap(namespace: string, name: string, address: string): void {
  ip('-n', namespace, 'tuntap', 'add', 'mode', 'tap', 'name', name)
  ip('-n', namespace, 'address', 'add', address, 'dev', name)
  ip('-n', namespace, 'link', 'set', name, 'up')
}

/** Hands a link of the namespace over to a guest. Returns the name of the TAP for it. */
export function bridgeToTap(namespace: string, link: string): string {
  const bridge = `br-${link}`
  const tap = `tap-${link}`
  const commands = [
    `address flush dev ${link}`,
    `link add ${bridge} up type bridge`,
    `tuntap add mode tap name ${tap}`,
    `link set ${tap} master ${bridge} up`,
    `link set ${link} master ${bridge}`,
  ]
  for (const command of commands) ip('-n', namespace, ...command.split(' '))
  return tap
}

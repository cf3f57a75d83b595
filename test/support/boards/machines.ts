// The three ways in which a board boots from its disk: in user-mode Linux, in QEMU, and in namespaces that imitate an old kernel.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { inNamespace } from '../../../src/host/command.ts'
import { GuestConsole } from '../host/guest-console.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import type { Host } from '../lab/daemon-under-test.ts'
import { bridgeToTap, LESS_WORK, modulePaths } from '../qemu/qemu-guest.ts'
import { ROOT } from '../rules/source-tree.ts'
import { OWN_PROCESSES, UML_KERNEL, UML_MODULES, umlCommand } from '../uml/uml-guest.ts'
import { installModules, writeInit } from './disk.ts'

export interface Machine {
  /** Programs of this machine that the boot needs. */
  readonly programs: readonly string[]
  /** The board takes over the link and the address of `host`. `root` is what the disk was made from. */
  boot(disk: string, host: Host, root: string): Promise<GuestConsole>
}

export interface Kernel {
  /** All that it can load, besides those that these need. */
  readonly modules: readonly string[]
  readonly hasIpv6: boolean
}

/** Lines of /init for a kernel of its own, which loads all other modules on demand. */
function kernelStart(): string[] {
  return ['stty -echo', 'command -v modprobe >/proc/sys/kernel/modprobe', 'modprobe -a tun ipv6']
}

function kernelWords({ hasIpv6 }: Kernel): string[] {
  // The bridge module of these kernels needs that of IPv6, which therefore cannot be left out.
  return ['loglevel=1', 'init=/init', ...(hasIpv6 ? [] : ['ipv6.disable=1'])]
}

/** `origin` has the package user-mode-linux: this machine, or the board's root. */
export function userModeLinux(kernel: Kernel, origin: 'machine' | 'root' = 'machine'): Machine {
  return {
    programs: ['linux.uml', 'depmod'],
    boot(disk, { namespace, address }, root) {
      const prefix = origin === 'root' ? root : '/'
      installModules(disk, join(prefix, UML_MODULES), kernel.modules)
      writeInit(disk, address, [...kernelStart(), 'ip link set vec0 name eth0'])
      bridgeToTap(namespace)
      const words = [
        join(prefix, UML_KERNEL),
        ...['mem=512M', 'root=/dev/root', 'rootfstype=hostfs', `rootflags=${disk}`, 'rw'],
        'vec0:transport=tap,ifname=tap0,depth=128,gro=1',
        ...kernelWords(kernel),
      ]
      return GuestConsole.boot(umlCommand(namespace, temporaryDirectory(), words))
    },
  }
}

/** One emulated Cortex-A53 with the kernel of the board's root. */
export function arm64InQemu(kernel: Kernel, memory: string): Machine {
  return {
    programs: ['qemu-system-aarch64', 'depmod', 'cpio', 'mke2fs'],
    boot(disk, { namespace, address }, root) {
      const [release] = readdirSync(join(root, 'lib/modules')) as [string]
      const directory = temporaryDirectory()
      // The root was only unpacked, so its kernel has no index of the modules yet.
      execFileSync('depmod', ['--basedir', disk, release])
      const initramfs = makeInitramfs(disk, release)
      execFileSync('cp', ['-a', join(disk, 'lib/modules'), directory])
      installModules(disk, join(directory, 'modules'), [...kernel.modules, 'virtio_net'])
      writeInit(disk, address, [...kernelStart(), 'modprobe virtio_net'])
      rmSync(join(disk, 'boot'), { recursive: true })
      const image = join(directory, 'disk.img')
      execFileSync('mke2fs', ['-q', '-t', 'ext4', '-O', '^has_journal', '-d', disk, image, '1G'])
      bridgeToTap(namespace)
      const argv = [
        ...`qemu-system-aarch64 -M virt -cpu cortex-a53 -m ${memory}`.split(' '),
        ...'-nodefaults -display none -no-reboot -serial stdio'.split(' '),
        ...['-kernel', join(root, `boot/vmlinuz-${release}`), '-initrd', initramfs],
        ...['-append', ['console=ttyAMA0', 'panic=-1', LESS_WORK, ...kernelWords(kernel)].join(' ')],
        ...[
          '-drive',
          `if=none,id=disk,format=raw,cache=unsafe,file=${image}`,
          '-device',
          'virtio-blk-device,drive=disk',
        ],
        ...'-netdev tap,id=link,ifname=tap0,script=no,downscript=no -device virtio-net-device,netdev=link'.split(' '),
      ]
      return GuestConsole.boot(inNamespace(namespace, argv))
    },
  }
}

/** Returns the path of an archive that mounts the disk and starts its /init. */
function makeInitramfs(disk: string, release: string): string {
  const directory = temporaryDirectory()
  const modules = modulePaths(disk, release, ['virtio_mmio', 'virtio_blk', 'crc32c_generic', 'ext4'])
  for (const file of [join(disk, 'usr/bin/busybox'), ...modules]) copyFileSync(file, join(directory, basename(file)))
  mkdirSync(join(directory, 'disk'))
  const init = [
    '#!/busybox sh',
    ...modules.map((file) => `/busybox insmod /${basename(file)}`),
    '/busybox mount -t devtmpfs devtmpfs /dev',
    '/busybox mount -t ext4 /dev/vda /disk',
    '/busybox mount --move /dev /disk/dev',
    'exec /busybox switch_root /disk /init',
  ]
  writeFileSync(join(directory, 'init'), init.join('\n'), { mode: 0o755 })
  const input = readdirSync(directory).join('\n')
  const archive = join(directory, 'initramfs')
  execFileSync('cpio', ['--create', '--format=newc', '--quiet', '-O', archive], { cwd: directory, input })
  return archive
}

/** This machine's kernel, made to answer as Linux 4.`minor` does. The two C files say in which points. */
export function imitatedLinux4(minor: 4 | 9 | 19): Machine {
  const compile = (source: string, ...args: string[]) =>
    execFileSync('gcc', [`-DMINOR=${minor}`, join(ROOT, 'test/support/boards', source), ...args])
  return {
    programs: ['gcc'],
    boot(disk, { namespace, address }) {
      const withOldCalls = join(temporaryDirectory(), 'old-kernel-calls')
      compile('old-kernel-calls.c', '-o', withOldCalls)
      compile('old-kernel-answers.c', '-shared', '-fPIC', '-o', join(disk, 'opt/old-kernel-answers.so'))
      writeFileSync(join(disk, 'etc/ld.so.preload'), '/opt/old-kernel-answers.so\n')
      writeInit(disk, address, [
        'busybox mount -t tmpfs tmpfs /dev',
        'mkdir /dev/net',
        'mknod /dev/net/tun c 10 200',
        'mknod /dev/null c 1 3',
        'mknod /dev/urandom c 1 9',
      ])
      const start = ['env', '-i', `PATH=${process.env.PATH}`, withOldCalls, 'chroot', disk, '/init']
      return GuestConsole.boot(inNamespace(namespace, [...OWN_PROCESSES, ...start]))
    },
  }
}

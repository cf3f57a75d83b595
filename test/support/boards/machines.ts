// The two ways in which a board boots from its disk: in QEMU, and in namespaces that imitate an old kernel.
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kernelReleaseIn, makeInitramfs } from '../guests/initramfs.ts'
import { ARCHITECTURES, type Architecture, bridgeToTap, qemuCommand } from '../guests/qemu.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import type { Host } from '../lab/daemon-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'
import { keepModules, writeInit } from './disk.ts'
import { GuestConsole } from './guest-console.ts'

/** Runs a program as process 1 of new process and mount namespaces. */
const OWN_PROCESSES = 'unshare --mount --propagation private --pid --fork --kill-child --mount-proc'.split(' ')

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

/** One processor with the kernel of the board's root, which loads its modules on demand. */
export function inQemu(architecture: Architecture, kernel: Kernel, memoryMebibytes = 512): Machine {
  const { program, busModule, diskDevice } = ARCHITECTURES[architecture]
  return {
    programs: [program, 'depmod', 'cpio', 'mke2fs'],
    boot(disk, { namespace, address }, root) {
      const release = kernelReleaseIn(disk)
      // A root that was only unpacked has no index of the modules yet.
      const hasIndex = existsSync(join(disk, 'lib/modules', release, 'modules.dep'))
      if (!hasIndex) execFileSync('depmod', ['--basedir', disk, release])
      const initramfs = makeInitramfs(temporaryDirectory(), {
        tree: disk,
        modules: [busModule, 'virtio_blk', 'virtio_net', 'crc32c_generic', 'ext4'],
        mount: '-t ext4 /dev/vda',
        init: ['/init'],
      })
      keepModules(disk, kernel.modules)
      writeInit(disk, address, ['stty -echo', 'command -v modprobe >/proc/sys/kernel/modprobe', 'modprobe tun'])
      rmSync(join(disk, 'boot'), { recursive: true })
      const image = join(temporaryDirectory(), 'disk.img')
      execFileSync('mke2fs', ['-q', '-t', 'ext4', '-O', '^has_journal', '-d', disk, image, '1G'])
      const drive = `if=none,id=disk,format=raw,cache=unsafe,file=${image}`
      const command = qemuCommand({
        architecture,
        memoryMebibytes,
        kernel: join(root, `boot/vmlinuz-${release}`),
        initramfs,
        // Debian's kernels have IPv6 built in.
        kernelArguments: kernel.hasIpv6 ? [] : ['ipv6.disable=1'],
        taps: [bridgeToTap(namespace, 'eth0')],
        rootDevice: ['-drive', drive, '-device', `${diskDevice},drive=disk`],
      })
      return GuestConsole.boot(namespace, command)
    },
  }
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
      return GuestConsole.boot(namespace, [...OWN_PROCESSES, ...start])
    },
  }
}

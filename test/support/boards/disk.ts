// The disk of a board: an overlay in memory on a root of test/support/setup.sh, with the kernel modules of the board and no others.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { onTestFinished } from 'vitest'
import { kernelReleaseIn, modulePaths } from '../guests/initramfs.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { SERVE_CONSOLE } from './guest-console.ts'

export type IptablesVariant = 'nft' | 'legacy'

/** Returns the path of a writable copy of `root`, which ends with the test. */
export function makeDisk(root: string): string {
  const directory = temporaryDirectory()
  mount(directory, '-t', 'tmpfs', 'tmpfs')
  for (const name of ['upper', 'work', 'disk']) mkdirSync(join(directory, name))
  const disk = join(directory, 'disk')
  mount(
    disk,
    '-t',
    'overlay',
    '-o',
    `lowerdir=${root},upperdir=${directory}/upper,workdir=${directory}/work`,
    'overlay',
  )
  return disk
}

function mount(target: string, ...args: string[]): void {
  execFileSync('mount', [...args, target])
  onTestFinished(() => void execFileSync('umount', ['--lazy', target]))
}

/** Does what `update-alternatives` does. */
export function selectIptables(disk: string, variant: IptablesVariant): void {
  for (const program of ['iptables', 'ip6tables']) {
    for (const suffix of ['', '-save', '-restore']) {
      const link = join(disk, 'usr/sbin', program + suffix)
      rmSync(link, { force: true })
      symlinkSync(`${program}-${variant}${suffix}`, link)
    }
  }
}

/** Removes all modules from the disk but `names` and those that they need. */
export function keepModules(disk: string, names: readonly string[]): void {
  const release = kernelReleaseIn(disk)
  const folder = join(disk, 'lib/modules', release)
  for (const file of modulePaths(disk, names)) copyFileSync(file, join(folder, basename(file)))
  rmSync(join(folder, 'kernel'), { recursive: true })
  execFileSync('depmod', ['--basedir', disk, release])
}

/** Writes /init. It runs the lines of `prepare`, which must provide /dev and `eth0`, and then takes commands. */
export function writeInit(disk: string, address: string, prepare: readonly string[]): void {
  const lines = [
    '#!/bin/sh -e',
    'export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root',
    'busybox mount -t proc proc /proc',
    'busybox mount -t sysfs sysfs /sys',
    'busybox mount -t tmpfs tmpfs /run',
    ...prepare,
    'ip link set lo up',
    `ip address replace ${address}/24 dev eth0`,
    'ip link set eth0 up',
    // No host has this address.
    'ip route add default via 192.0.2.254',
    'set +e',
    SERVE_CONSOLE,
  ]
  writeFileSync(join(disk, 'init'), lines.join('\n'), { mode: 0o755 })
}

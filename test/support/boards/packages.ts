// Our packages for a board. Each function puts one on the disk, and returns the line with which the board installs it.
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { packDeb, packTarball } from '../package/release.ts'
import { ROOT } from '../rules/source-tree.ts'

export type BoardPackage = (disk: string) => Promise<string>

export async function debPackage(disk: string): Promise<string> {
  return copyDeb(await packDeb(ROOT), disk)
}

export async function tarballPackage(disk: string): Promise<string> {
  return unpack(await packTarball(), disk)
}

export async function arm64DebPackage(disk: string): Promise<string> {
  return copyDeb(await packForArm64('.deb'), disk)
}

export async function arm64TarballPackage(disk: string): Promise<string> {
  return unpack(await packForArm64('.tar.gz'), disk)
}

/** Resolves with the path of a package that runs on the host's Node, which here is that of Debian. */
async function packForArm64(extension: '.deb' | '.tar.gz'): Promise<string> {
  const directory = temporaryDirectory()
  const dist = join(ROOT, 'src/build/package/dist.sh')
  await run(['bash', dist, '--out', directory, '--without-node', 'arm64'], { timeoutMs: 600_000 })
  const folder = join(directory, 'without-node')
  return join(folder, readdirSync(folder).find((name) => name.endsWith(extension))!)
}

function copyDeb(deb: string, disk: string): string {
  copyFileSync(deb, join(disk, 'flannelette.deb'))
  return 'dpkg -i /flannelette.deb'
}

function unpack(tarball: string, disk: string): string {
  mkdirSync(join(disk, 'tarball'))
  execFileSync('tar', ['-xzf', tarball, '-C', join(disk, 'tarball'), '--strip-components=1'])
  return '/tarball/install'
}

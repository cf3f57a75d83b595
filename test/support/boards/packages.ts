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
  copyFileSync(await packDeb(ROOT), join(disk, 'flannelette.deb'))
  return 'dpkg -i /flannelette.deb'
}

export async function tarballPackage(disk: string): Promise<string> {
  return unpack(await packTarball(), disk)
}

/** The tarball for arm64 that runs on the host's Node, which here is that of Debian. */
export async function arm64TarballPackage(disk: string): Promise<string> {
  const directory = temporaryDirectory()
  const dist = join(ROOT, 'src/build/package/dist.sh')
  await run(['bash', dist, '--out', directory, '--without-node', 'arm64'], { timeoutMs: 600_000 })
  const folder = join(directory, 'without-node')
  return unpack(join(folder, readdirSync(folder)[0]!), disk)
}

function unpack(tarball: string, disk: string): string {
  mkdirSync(join(disk, 'tarball'))
  execFileSync('tar', ['-xzf', tarball, '-C', join(disk, 'tarball'), '--strip-components=1'])
  return '/tarball/install'
}

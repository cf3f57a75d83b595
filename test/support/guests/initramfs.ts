// An initramfs that mounts the root of a guest: Debian's kernels have the drivers for that as modules.
import { execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'

export interface InitramfsOptions {
  /** A file tree with the packages of one kernel and of busybox-static. */
  readonly tree: string
  readonly modules: readonly string[]
  /** Arguments of `mount` for the root, without the mount point. */
  readonly mount: string
  /** The command that becomes process 1 in the root. */
  readonly init: readonly string[]
}

/** Writes the archive into an empty directory, and returns its path. */
export function makeInitramfs(directory: string, { tree, modules, mount, init }: InitramfsOptions): string {
  const busybox = ['usr/bin/busybox', 'bin/busybox'].map((path) => join(tree, path)).find(existsSync)!
  const moduleFiles = modulePaths(tree, modules)
  for (const file of [busybox, ...moduleFiles]) copyFileSync(file, join(directory, basename(file)))
  mkdirSync(join(directory, 'disk'))
  const script = [
    '#!/busybox sh',
    ...moduleFiles.map((file) => `/busybox insmod /${basename(file)}`),
    '/busybox mount -t devtmpfs devtmpfs /dev',
    `/busybox mount ${mount} /disk`,
    '/busybox mount --move /dev /disk/dev',
    `exec /busybox switch_root /disk ${init.map(quoted).join(' ')}`,
  ]
  writeFileSync(join(directory, 'init'), script.join('\n'), { mode: 0o755 })
  const input = readdirSync(directory).join('\n')
  const archive = join(directory, 'initramfs')
  execFileSync('cpio', ['--create', '--format=newc', '--quiet', '-O', archive], { cwd: directory, input })
  return archive
}

/** Returns the release of the one kernel in a file tree. */
export function kernelReleaseIn(tree: string): string {
  return readdirSync(join(tree, 'lib/modules'))[0]!
}

/** Returns the files of modules in a tree, and of those that they need, in the order in which they are loaded. */
export function modulePaths(tree: string, modules: readonly string[]): string[] {
  const kernel = ['--dirname', tree, '--set-version', kernelReleaseIn(tree), '--config', '/dev/null']
  const listing = execFileSync('modprobe', [...kernel, '--all', '--show-depends', ...modules], { encoding: 'utf8' })
  return [...new Set(listing.match(/(?<=^insmod )\S+/gm))]
}

function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`
}

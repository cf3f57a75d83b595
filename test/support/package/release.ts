// The packages of `npm run dist`, built once for all files of a run.
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

/** Each run of the tests has its own /run. */
const PACKAGES_OF_RUN = '/run/flannelette-test-packages'

/** It runs on Debian 11 and later, wherever it is copied with its libraries. */
const CONDA_NODE = '/var/cache/flannelette-test/node-24'

/** Arguments: directory, command line. The checksums are written last. */
const PACK_ONCE = '[ -s "$0/SHA256SUMS" ] || "$@"'
/** One tarball without Node stands for all: those of this architecture need no further download. */
const PACKAGES_OF_TESTS = ['--without-node', `${process.arch.replace('x64', 'amd64')}-musl`]

function canBundleThisNode(): boolean {
  return spawnSync(process.execPath, [join(ROOT, 'src/build/package/inspect-node.mjs'), process.execPath]).status === 0
}

/** Returns why the packages cannot be tried in these roots; `null` if they can. */
export function packageObstacle(...roots: string[]): string | null {
  const missing = roots.find((root) => !existsSync(root))
  if (missing !== undefined) return `${missing} is missing; npm run test:part -- package installs it`
  if (existsSync(CONDA_NODE) || canBundleThisNode()) return null
  return `this Node cannot be bundled, and ${CONDA_NODE} is missing; npm run test:part -- package installs it with micromamba`
}

/** Copies all packages of this build into the directory. */
export async function packInto(directory: string): Promise<void> {
  cpSync(await packagesOf(ROOT), directory, { recursive: true })
}

/** Resolves with the path of the .deb of the build in `root`, which may be that of a release. */
export async function packDeb(root: string): Promise<string> {
  const directory = await packagesOf(root)
  return join(directory, readdirSync(directory).find((name) => name.endsWith('.deb'))!)
}

/** Resolves with the path of the tarball of the build in `root`. */
export async function packTarball(root = ROOT): Promise<string> {
  const directory = await packagesOf(root)
  return join(directory, readdirSync(directory).find((name) => name.endsWith('.tar.gz'))!)
}

/**
 * Leaves out the build of `npm run dist`, which would replace files that other tests run. A release never changes, so its
 * packages stay beside its build.
 */
async function packagesOf(root: string): Promise<string> {
  const directory = root === ROOT ? PACKAGES_OF_RUN : join(root, 'dist/release')
  const flags = root === ROOT ? PACKAGES_OF_TESTS : []
  const dist = join(root, 'src/build/package/dist.sh')
  const pack = canBundleThisNode()
    ? [dist, '--out', directory, '--node', process.execPath]
    : [join(import.meta.dirname, 'pack-with-conda-node.sh'), CONDA_NODE, dist, directory]
  await run(['flock', `${directory}.lock`, 'sh', '-c', PACK_ONCE, directory, 'bash', ...pack, ...flags], {
    timeoutMs: 600_000,
  })
  return directory
}

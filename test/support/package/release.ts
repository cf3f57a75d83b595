// The packages of `npm run dist`, built once for all files of a run.
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

/** Each run of the tests has its own /run. */
const PACKAGES_OF_RUN = '/run/flannelette-test-packages'

/** Arguments: root of a build, directory, flags. dist.sh writes the checksums last. */
const PACK_ONCE = 'root=$1; shift; [ -s "$1/SHA256SUMS" ] || bash "$root/src/build/package/dist.sh" --out "$@"'
/** One tarball without Node stands for all: those of this architecture need no further download. */
const PACKAGES_OF_TESTS = ['--node', process.execPath, '--without-node', `${process.arch.replace('x64', 'amd64')}-musl`]

/** Returns why the packages cannot be tried in these roots; `null` if they can. */
export function packageObstacle(...roots: string[]): string | null {
  const missing = roots.find((root) => !existsSync(root))
  if (missing !== undefined) return `${missing} is missing; npm run test:package installs it`
  return process.config.variables.node_shared_openssl
    ? 'this Node needs shared libraries, so it cannot be packed'
    : null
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

/** Resolves with the path of the tarball of this build. */
export async function packTarball(): Promise<string> {
  const directory = await packagesOf(ROOT)
  return join(directory, readdirSync(directory).find((name) => name.endsWith('.tar.gz'))!)
}

/**
 * Leaves out the build of `npm run dist`, which would replace files that other tests run. A release never changes, so its
 * packages stay beside its build.
 */
async function packagesOf(root: string): Promise<string> {
  const directory = root === ROOT ? PACKAGES_OF_RUN : join(root, 'dist/release')
  const flags = root === ROOT ? PACKAGES_OF_TESTS : []
  await run(['flock', `${directory}.lock`, 'sh', '-c', PACK_ONCE, 'pack', root, directory, ...flags], {
    timeoutMs: 600_000,
  })
  return directory
}

// The packages of `npm run dist`, built once for a file of tests.
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

/** Returns why the packages cannot be tried in these roots; `null` if they can. */
export function packageObstacle(...roots: string[]): string | null {
  const missing = roots.find((root) => !existsSync(root))
  if (missing !== undefined) return `${missing} is missing; npm run test:package installs it`
  return process.config.variables.node_shared_openssl
    ? 'this Node needs shared libraries, so it cannot be packed'
    : null
}

/** Leaves out the build of `npm run dist`, which would replace files that other tests run. */
export function packInto(directory: string): void {
  execFileSync('bash', ['src/build/package/dist.sh', '--out', directory], { cwd: ROOT })
}

/** Packs the build in `root`, which may be that of a release, while the test goes on. Resolves with the path of the .deb. */
export async function packDeb(root: string, directory: string): Promise<string> {
  await run(['bash', join(root, 'src/build/package/dist.sh'), '--out', directory], { timeoutMs: 600_000 })
  return join(directory, readdirSync(directory).find((name) => name.endsWith('.deb'))!)
}

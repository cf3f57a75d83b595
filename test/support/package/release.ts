// The packages of `npm run dist`, built once for a file of tests.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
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

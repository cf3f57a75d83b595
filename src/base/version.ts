// The version of this package, when run from the sources and from the build.
import { createRequire } from 'node:module'

/** Returns the version from package.json, such as `0.1.0`; `unknown` without that file. */
export function packageVersion(): string {
  // Two directories up from the sources, three from the build.
  for (const path of ['../../../package.json', '../../package.json']) {
    try {
      return (createRequire(import.meta.url)(path) as { version: string }).version
    } catch {}
  }
  return 'unknown'
}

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

/** Compares major, minor and patch number of versions such as `0.10.2`; false if one has another form. */
export function isOlderVersion(one: string, other: string): boolean {
  const part = (version: string, index: number) => Number.parseInt(version.split('.')[index] ?? '', 10)
  const differences = [0, 1, 2].map((index) => part(one, index) - part(other, index))
  return (differences.find((difference) => difference !== 0) ?? 0) < 0
}

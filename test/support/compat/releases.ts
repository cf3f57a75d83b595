// The released commits, their builds, and what test/golden/releases holds of them.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'vitest'
import { attempt, type CommandOptions } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

export interface Release {
  readonly version: string
  /** build-releases.sh reads it from this file. */
  readonly commit: string
}

export const RELEASE_0_1_0: Release = { version: '0.1.0', commit: 'eccc24e' }
export const RELEASE_0_2_0: Release = { version: '0.2.0', commit: 'fb2bf816' }
/** Its build prints the version 0.2.0. */
export const RELEASE_0_3_0: Release = { version: '0.3.0', commit: '5076d425' }
export const RELEASE_0_4_0: Release = { version: '0.4.0', commit: 'fea39b09' }
/** Its build prints the version 0.5.0-dev. */
export const RELEASE_0_4_1: Release = { version: '0.4.1', commit: 'e0ff9d5e' }
export const RELEASE_0_5_0: Release = { version: '0.5.0', commit: '0b792ab4' }
export const RELEASE_0_6_0: Release = { version: '0.6.0', commit: 'e701a530' }
export const RELEASE_0_7_0: Release = { version: '0.7.0', commit: '005a4b46' }
export const RELEASE_0_8_0: Release = { version: '0.8.0', commit: '8c1426e6' }
export const RELEASE_0_9_0: Release = { version: '0.9.0', commit: '195756f6' }
export const RELEASE_0_10_0: Release = { version: '0.10.0', commit: '250d1b84' }
const RELEASE_0_11_0: Release = { version: '0.11.0', commit: '57b888a8' }
/** Oldest first. */
export const RELEASES: readonly Release[] = [
  RELEASE_0_1_0,
  RELEASE_0_2_0,
  RELEASE_0_3_0,
  RELEASE_0_4_0,
  RELEASE_0_4_1,
  RELEASE_0_5_0,
  RELEASE_0_6_0,
  RELEASE_0_7_0,
  RELEASE_0_8_0,
  RELEASE_0_9_0,
  RELEASE_0_10_0,
  RELEASE_0_11_0,
]
/** For a test that means whichever release is the newest. */
export const LAST_RELEASE: Release = RELEASES.at(-1)!

/** Returns a release and all later ones. */
function releasesSince(first: Release): Release[] {
  return RELEASES.slice(RELEASES.indexOf(first))
}

/**
 * Returns the releases that a live test runs: those that began a version of its protocol or format, and the last one. Each
 * release between them has passed the same test, and test/releases.test.ts opens its recordings.
 */
export function withLastRelease(...oldest: Release[]): Release[] {
  return [...new Set([...oldest, LAST_RELEASE])]
}

/** Returns whether `release` is `first` or a later one. */
export function isSince(release: Release, first: Release): boolean {
  return releasesSince(first).includes(release)
}

/** build-releases.sh fills this folder. */
const BUILDS = '/var/cache/flannelette-test/releases'

/** Returns the root of a release's build, with `dist` in it; `null` if it is not built. */
export function releaseBuild({ commit }: Release): string | null {
  const root = join(BUILDS, commit)
  return existsSync(programOf(root)) ? root : null
}

/** As `releaseBuild`; skips the test without a build. */
export function requireBuild(release: Release, context: TestContext): string {
  const reason = `${release.commit} is not built; npm run test:compat builds it in a clone with the whole history`
  return releaseBuild(release) ?? context.skip(reason)
}

export function programOf(root: string): string {
  return join(root, 'dist/src/main.js')
}

/** Runs the command line of a build to its end. */
export function runBuild(root: string, words: readonly string[], options: CommandOptions = {}) {
  return attempt([process.execPath, programOf(root), ...words], { timeoutMs: 120_000, ...options })
}

/** As `runBuild`, and returns the output. @throws Error unless the exit code is 0 */
export async function outputOfBuild(root: string, ...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runBuild(root, words)
  if (exitCode !== 0) throw new Error(`${words.join(' ')}: exit code ${exitCode}\n${stdout}${stderr}`)
  return stdout
}

/** Returns a recording of test/golden/releases. */
export function recorded({ version }: Release, name: string): string {
  return readFileSync(join(ROOT, 'test/golden/releases', version, name), 'utf8')
}

/** Writes a recording that does not exist yet, as those of a new release. A release never changes, so neither do they. */
export function recordOnce({ version }: Release, name: string, text: string): void {
  const path = join(ROOT, 'test/golden/releases', version, name)
  if (!existsSync(path)) writeFileSync(path, text)
}

/** Returns a sorted list of a release. Its file has only the differences from the release before, as `+LINE` and `-LINE`. */
export function recordedList(release: Release, name: string): string[] {
  const lines = new Set(listBefore(release, name))
  for (const change of recorded(release, name).split('\n')) {
    if (change.startsWith('+')) lines.add(change.slice(1))
    else if (change !== '' && !(change.startsWith('-') && lines.delete(change.slice(1))))
      throw new Error(`${release.version}/${name} has a line that changes nothing: ${change}`)
  }
  return [...lines].sort()
}

/** As `recordOnce`, for `recordedList`. */
export function recordListOnce(release: Release, name: string, lines: readonly string[]): void {
  const before = listBefore(release, name)
  const removed = before.filter((line) => !lines.includes(line)).map((line) => `-${line}\n`)
  const added = lines.filter((line) => !before.includes(line)).map((line) => `+${line}\n`)
  recordOnce(release, name, [...removed, ...added].join(''))
}

function listBefore(release: Release, name: string): string[] {
  const previous = RELEASES[RELEASES.indexOf(release) - 1]
  return previous === undefined ? [] : recordedList(previous, name)
}

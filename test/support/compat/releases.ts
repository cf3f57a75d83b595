// The releases that the tests build and run. Of the others there are only samples.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'vitest'
import { attempt, type CommandOptions } from '../../../src/host/command.ts'
import { ROOT, textOf } from '../rules/source-tree.ts'

export interface Release {
  readonly version: string
  /** Scripts and the workflow read it from this file. A server hands out a commit only by its whole hash. */
  readonly commit: string
}

/** The oldest release that this build upgrades from, rolls back to, and runs beside. */
export const OLDEST_PEER: Release = { version: '0.12.0', commit: '6e9736b1381fcabbc0a27e4507df02b31f6d37d4' }

/** The release whose manual and stored data are recorded. */
export const LAST_RELEASE: Release = { version: '0.12.0', commit: '6e9736b1381fcabbc0a27e4507df02b31f6d37d4' }

export const RELEASES = OLDEST_PEER.commit === LAST_RELEASE.commit ? [LAST_RELEASE] : [OLDEST_PEER, LAST_RELEASE]

/** Returns whether a version is that release or an earlier one. */
export function isUpTo(version: string, release: Pick<Release, 'version'>): boolean {
  return version.localeCompare(release.version, 'en', { numeric: true }) <= 0
}

/** The list of what the last release offers, and the samples of the stored formats. */
export const RECORDINGS = join(ROOT, 'test/golden/releases')

/** Returns the folder that build-release.sh fills. */
export function buildOf({ commit }: Release): string {
  return join('/var/cache/flannelette-test/releases', commit.slice(0, 8))
}

/** Returns the root of a release's build, with `dist` in it. Skips the test if it is not built. */
export function requireRelease(context: TestContext, release = OLDEST_PEER): string {
  const isThisTree = JSON.parse(textOf('package.json')).version === release.version
  context.skip(
    !existsSync(programOf(buildOf(release))),
    isThisTree
      ? `not applicable: this build is ${release.version} itself`
      : `${release.version} is not built; npm run test:part -- compat builds it`,
  )
  return buildOf(release)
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

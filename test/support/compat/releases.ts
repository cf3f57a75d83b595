// The last release, which is the only one that the tests build and run. Of earlier ones there are only samples.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'vitest'
import { attempt, type CommandOptions } from '../../../src/host/command.ts'
import { ROOT } from '../rules/source-tree.ts'

/** build-release.sh and the workflow read the commit from this file. A server hands out a commit only by its whole hash. */
export const LAST_RELEASE = { version: '0.11.0', commit: '57b888a81a06a72311a7fbaa03b8e60df0516de1' } as const

/** Returns whether a version is the last release or an earlier one. A format of a later version has no sample yet. */
export function isReleased(version: string): boolean {
  return version.localeCompare(LAST_RELEASE.version, 'en', { numeric: true }) <= 0
}

/** The list of what the last release offers, and the samples of the stored formats. */
export const RECORDINGS = join(ROOT, 'test/golden/releases')

/** build-release.sh fills this folder. */
export const RELEASE_BUILD = join('/var/cache/flannelette-test/releases', LAST_RELEASE.commit.slice(0, 8))

/** Returns the root of the last release's build, with `dist` in it. Skips the test if it is not built. */
export function requireRelease(context: TestContext): string {
  context.skip(
    !existsSync(programOf(RELEASE_BUILD)),
    `${LAST_RELEASE.version} is not built; npm run test:part -- compat builds it`,
  )
  return RELEASE_BUILD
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

// Each package has the files of the last release, at the same paths and with the same modes. Recipes, scripts of operators and
// installed units name them. The image is made from the tarball, and npm-install.long.test.ts covers a git URL.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { LAST_RELEASE, requireBuild } from '../../support/compat/releases.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { archiveListing, missingIn, npmListing } from '../../support/package/listing.ts'
import { packageObstacle, packDeb, packInto, packTarball } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

beforeEach((context) => {
  const obstacle = packageObstacle()
  if (obstacle !== null) context.skip(obstacle)
})

function expectToKeep(current: readonly string[], released: readonly string[]): void {
  expect(released).toContainEqual(expect.stringMatching(/^rwx.*docs\/deploy\/flannelette-unit$/))
  expect(released.filter((line) => !current.includes(line))).toEqual([])
}

test.for([
  { kind: '.deb', pack: packDeb },
  { kind: 'tarball', pack: packTarball },
])('the $kind keeps the files of the last release', async ({ pack }, context) => {
  const released = await archiveListing(await pack(requireBuild(LAST_RELEASE, context)))
  expectToKeep(await archiveListing(await pack(ROOT)), released)
})

test('a tarball without Node lacks only Node', async (context) => {
  const released = await archiveListing(await packTarball(requireBuild(LAST_RELEASE, context)))
  const packages = temporaryDirectory()
  await packInto(packages)
  const folder = join(packages, 'without-node')
  const current = await archiveListing(join(folder, readdirSync(folder)[0]!))
  expectToKeep(
    current,
    released.filter((line) => !/\/(node|NODE-LICENSE)$/.test(line)),
  )
})

test('the npm package and a built clone keep the files of the last release', async (context) => {
  const released = await npmListing(requireBuild(LAST_RELEASE, context))
  expectToKeep(await npmListing(ROOT), released)
  expect(missingIn(ROOT, released)).toEqual([])
})

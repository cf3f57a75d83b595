// Each package has the files that the manual of the last release names, at the same paths and with the same modes, unless an
// upgrade step says otherwise. The image is made from the tarball, and npm-install.long.test.ts covers a git URL.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { Manual } from '../../support/compat/manual.ts'
import { requireRelease } from '../../support/compat/releases.ts'
import { brokenPromises } from '../../support/compat/upgrade-steps.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { archiveListing, missingIn, npmListing } from '../../support/package/listing.ts'
import { packageObstacle, packDeb, packInto, packTarball } from '../../support/package/release.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

beforeEach((context) => {
  const obstacle = packageObstacle()
  if (obstacle !== null) context.skip(obstacle)
})

/** Returns a line of a listing in the form that an upgrade step can excuse. */
function factOf(line: string): string {
  const [mode, path] = line.split(' ')
  return `file ${path} ${mode}`
}

function expectToKeep(current: readonly string[], released: readonly string[], root: string): void {
  const manual = new Manual(root)
  const named = released.filter((line) => manual.namesFile(line.split(' ')[1]!))
  expect(named).toContainEqual(expect.stringMatching(/^rwx.*docs\/deploy\/flannelette-unit$/))
  expect(brokenPromises(named.map(factOf), current.map(factOf))).toEqual([])
}

test.for([
  { kind: '.deb', pack: packDeb },
  { kind: 'tarball', pack: packTarball },
])('the $kind keeps the files of the last release', async ({ pack }, context) => {
  const root = requireRelease(context)
  expectToKeep(await archiveListing(await pack(ROOT)), await archiveListing(await pack(root)), root)
})

test('a tarball without Node lacks only Node', async (context) => {
  const root = requireRelease(context)
  const released = await archiveListing(await packTarball(root))
  const packages = temporaryDirectory()
  await packInto(packages)
  const folder = join(packages, 'without-node')
  const current = await archiveListing(join(folder, readdirSync(folder)[0]!))
  const withoutNode = released.filter((line) => !/\/(node|NODE-LICENSE)$/.test(line))
  expectToKeep(current, withoutNode, root)
})

test('the npm package and a built clone keep the files of the last release', async (context) => {
  const root = requireRelease(context)
  const current = await npmListing(ROOT)
  expectToKeep(current, await npmListing(root), root)
  expect(missingIn(ROOT, current)).toEqual([])
})

// Every page and anchor of the manual that this build or a release prints must exist. The tests of doctor and of the
// drop reasons cover the anchors that this build computes.
import { expect, test } from 'vitest'
import { linksIn } from './support/compat/printed-links.ts'
import { RELEASES, recordedList } from './support/compat/releases.ts'
import { deadLinks } from './support/docs/docs-rules.ts'
import { projectFiles } from './support/rules/source-tree.ts'

const FILES = projectFiles()
const PAGES = FILES.filter(({ path }) => path.endsWith('.md'))

/** Returns the links, given from the root of the repository, that lead nowhere. */
function deadAmong(links: readonly string[]): string[] {
  const printed = { path: 'printed.md', text: links.map((link) => `[link](${link})`).join('\n') }
  return deadLinks([printed, ...PAGES]).filter((complaint) => complaint.startsWith(printed.path))
}

test('the pages and anchors that sources, alerts and schemas name exist', () => {
  const shipped = FILES.filter(({ path }) => /^(src|dataplane|docs)\//.test(path) && !path.endsWith('.md'))
  const links = shipped.flatMap(({ text }) => linksIn(text))
  expect(links).toContain('docs/troubleshooting/dataplane.md#low-throughput')
  expect(deadAmong(links)).toEqual([])
})

test.each(RELEASES)('the pages and anchors that version $version prints exist', (release) => {
  const links = recordedList(release, 'docs-links.txt')
  const missing = 'docs/troubleshooting.md#planted'
  expect(deadAmong([...links, missing])).toEqual([`printed.md: ${missing}`])
})

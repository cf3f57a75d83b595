// Every page and anchor of the manual that this build prints must exist. The tests of doctor and of the
// drop reasons cover the anchors that this build computes.
import { expect, test } from 'vitest'
import { deadLinks } from './support/docs/docs-rules.ts'
import { projectFiles } from './support/rules/source-tree.ts'

const FILES = projectFiles()
const PAGES = FILES.filter(({ path }) => path.endsWith('.md'))

/** Returns the links that stand in a text, without an anchor that is computed. */
function linksIn(text: string): string[] {
  return text.match(/\bdocs\/[\w/-]+\.md(?:#[\w-]*\w(?![\w$-]))?/g) ?? []
}

/** Returns the links, given from the root of the repository, that lead nowhere. */
function deadAmong(links: readonly string[]): string[] {
  const printed = { path: 'printed.md', text: links.map((link) => `[link](${link})`).join('\n') }
  return deadLinks([printed, ...PAGES]).filter((complaint) => complaint.startsWith(printed.path))
}

test('the pages and anchors that sources, alerts and schemas name exist', () => {
  const shipped = FILES.filter(({ path }) => /^(src|dataplane|docs)\//.test(path) && !path.endsWith('.md'))
  const links = shipped.flatMap(({ text }) => linksIn(text))
  expect(links).toContain('docs/troubleshooting/dataplane.md#low-throughput')
  const missing = 'docs/troubleshooting.md#planted'
  expect(deadAmong([...links, missing])).toEqual([`printed.md: ${missing}`])
})

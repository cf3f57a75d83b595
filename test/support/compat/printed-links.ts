// The links into the manual that a build prints: in messages, in JSON, in alerts and in schemas.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The code computes its links into these pages, from the names of the checks and of the drop reasons. */
const PAGES_BY_NAME = ['docs/troubleshooting/doctor.md', 'docs/troubleshooting/dataplane.md']

/** Returns the links that stand in a text, without an anchor that is computed. */
export function linksIn(text: string): string[] {
  return text.match(/\bdocs\/[\w/-]+\.md(?:#[\w-]*\w(?![\w$-]))?/g) ?? []
}

/** Returns the links of the tree in `root`, sorted. */
export function linksPrintedBy(root: string): string[] {
  const written = ['src', 'dataplane', 'docs']
    .flatMap((folder) => readdirSync(join(root, folder), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && !entry.name.endsWith('.md'))
    .flatMap((entry) => linksIn(readFileSync(join(entry.parentPath, entry.name), 'utf8')))
  const computed = PAGES_BY_NAME.flatMap((page) => {
    const anchors = readFileSync(join(root, page), 'utf8').matchAll(/<a id="([^"]+)">/g)
    return [...anchors].map(([, anchor]) => `${page}#${anchor}`)
  })
  return [...new Set([...written, ...computed])].sort()
}

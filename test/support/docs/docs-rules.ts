// Checks that the documents agree with the code: the drop-reason section of docs/troubleshooting/dataplane.md, npm scripts, links, error codes.
import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { DROP_REASONS } from '../../../dataplane/drop-reason.ts'
import { ROOT, type SourceFile } from '../rules/source-tree.ts'

const WHERE_IN_WORDS = {
  outbound: 'Outbound: packets from pods that did not leave this node',
  inbound: 'Inbound: packets from the underlay that were not delivered to a pod',
  both: 'Both directions',
} as const

/** Files that count packets; losses of the kernel before the engine are counted in src/daemon/backend/userspace. */
const COUNTS_PACKETS = /^dataplane\/|^src\/daemon\/backend\/userspace\/(userspace|worker-counters)\.ts$/

const DROP_SECTION = { begin: '<!-- drop reasons: begin -->', end: '<!-- drop reasons: end -->' } as const

/** The part of docs/troubleshooting/dataplane.md that lists every drop reason, from the table in the code. */
function dropReasonSection(reasons: Readonly<Record<string, { where: string; about: string }>>): string {
  const parts = Object.entries(WHERE_IN_WORDS).map(([where, title]) => {
    const rows = Object.entries(reasons)
      .filter(([, reason]) => reason.where === where)
      .map(([name, { about }]) => `| <a id="${name}"></a>\`${name}\` | ${about.replaceAll('|', '\\|')} |`)
    return [`### ${title}`, '', '| reason | meaning |', '|---|---|', ...rows].join('\n')
  })
  return [DROP_SECTION.begin, '', parts.join('\n\n'), '', DROP_SECTION.end].join('\n')
}

/** The text with its drop-reason section generated from the code. */
export function withDropReasons(text: string): string {
  const from = text.indexOf(DROP_SECTION.begin)
  const to = text.indexOf(DROP_SECTION.end)
  if (from < 0 || to < from)
    throw new Error('docs/troubleshooting/dataplane.md has lost the marks of its drop-reason section')
  return text.slice(0, from) + dropReasonSection(DROP_REASONS) + text.slice(to + DROP_SECTION.end.length)
}

/** The codes of `ErrorCode` in the text of src/base/errors.ts. */
export function errorCodes(text: string): string[] {
  const [, union] = /export type ErrorCode =\n((?: {2}\| '[\w-]+'\n)+)/.exec(text) ?? []
  return [...(union ?? '').matchAll(/'([\w-]+)'/g)].map((match) => match[1] ?? '')
}

/** Returns the drop reasons that occur in their table only. */
export function unusedDropReasons(names: readonly string[], files: readonly SourceFile[]): string[] {
  const code = files.filter(({ path }) => COUNTS_PACKETS.test(path) && path !== 'dataplane/drop-reason.ts')
  return names.filter((name) => !code.some(({ text }) => text.includes(`'${name}'`) || text.includes(`.${name}'`)))
}

/** `npm run X` in a document must be a script of package.json; npm's own commands (`ci`, `install`) are ignored. */
export function unknownScripts(files: readonly SourceFile[], scripts: readonly string[]): string[] {
  return documents(files).flatMap(({ path, text }) =>
    [...text.matchAll(/\bnpm (?:run (?:--silent )?([\w:-]+)|(test))\b/g)]
      .map((match) => match[1] ?? match[2] ?? '')
      .filter((script) => !scripts.includes(script))
      .map((script) => `${path}: npm run ${script}`),
  )
}

const LINK = /\]\((?!https?:|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)/g

/** Relative links of documents to a file, a heading or an `<a id>` that does not exist. */
export function deadLinks(files: readonly SourceFile[]): string[] {
  const anchors = new Map(documents(files).map(({ path, text }) => [path, anchorsOf(text)]))
  return documents(files).flatMap(({ path, text }) =>
    [...text.matchAll(LINK)]
      .map(([, target = '', anchor]) => ({
        target: target === '' ? path : posix.join(posix.dirname(path), target),
        anchor,
      }))
      .filter(({ target, anchor }) =>
        anchor === undefined
          ? !anchors.has(target) && !existsSync(join(ROOT, target))
          : anchors.get(target)?.has(anchor) !== true,
      )
      .map(({ target, anchor }) => `${path}: ${target}${anchor === undefined ? '' : `#${anchor}`}`),
  )
}

const NAME_IN_CODE = /`(?:--)?([a-z]+(?:-[a-z]+)+|[a-z]+[A-Z][A-Za-z]*)`/g
/** This last section of the changelog also names what earlier releases had. */
export const UPGRADE_STEPS = /^## Upgrade steps$[\s\S]*/m
const DEFINES_NAMES = /^(src|dataplane|bench)\/|^package\.json$/

/** Names in pages of docs, as `lease-lost`, `--ip-masq` or `pendingPeers`, that no source defines or uses. */
export function unknownNames(files: readonly SourceFile[]): string[] {
  const sources = files.filter(({ path }) => DEFINES_NAMES.test(path)).map(({ text }) => text)
  const words = [...new Set(sources.flatMap((source) => source.match(/[A-Za-z-]+/g) ?? []))].join(' ')
  return documents(files).flatMap(({ path, text }) =>
    [...text.replace(UPGRADE_STEPS, '').matchAll(NAME_IN_CODE)]
      .map(([, name = '']) => name)
      .filter((name) => !words.includes(name))
      .map((name) => `${path}: ${name}`),
  )
}

const SOURCE_PATH = /`((?:src|dataplane|test|bench|docs)\/[\w./-]+)`/g

/** Paths of sources in documents, as `src/base/log.ts`, that do not exist. */
export function deadPaths(files: readonly SourceFile[]): string[] {
  return documents(files).flatMap(({ path, text }) =>
    [...text.matchAll(SOURCE_PATH)]
      .map(([, target = '']) => target)
      .filter((target) => !existsSync(join(ROOT, target)))
      .map((target) => `${path}: ${target}`),
  )
}

/** Anchors of a document: `<a id>`, and headings in GitHub's spelling. */
function anchorsOf(text: string): ReadonlySet<string> {
  const prose = text.replace(/^```[\s\S]*?^```/gm, '')
  const headings = [...prose.matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .trim()
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  )
  return new Set([...headings, ...[...prose.matchAll(/<a id="([^"]+)">/g)].map(([, id = '']) => id)])
}

function documents(files: readonly SourceFile[]): SourceFile[] {
  return files.filter(({ path }) => path.endsWith('.md'))
}

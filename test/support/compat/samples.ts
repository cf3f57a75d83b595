// The samples of the stored formats: FORMAT/VERSION.sample in test/golden/releases holds the files that a release has written.
// A format keeps the oldest sample of each layout, and that of the last release.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { orNull } from '../../../src/base/or-null.ts'
import type { Files } from './format-check.ts'
import { LAST_RELEASE, RECORDINGS } from './releases.ts'

const ENDING = '.sample'
const GZIP_IN_BASE64 = 'H4sI'

export interface Sample {
  readonly version: string
  readonly path: string
  readonly files: Files
}

export function folderOf(format: string): string {
  return join(RECORDINGS, format.toLowerCase().replaceAll('`', '').replaceAll(' ', '-'))
}

/** Returns the samples of a format, oldest first. */
export function samplesOf(format: string): Sample[] {
  const folder = folderOf(format)
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => name.endsWith(ENDING)) : []
  return names
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map((name) => {
      const path = join(folder, name)
      return { version: name.slice(0, -ENDING.length), path, files: JSON.parse(readFileSync(path, 'utf8')) }
    })
}

/** Writes the sample of the last release, unless it exists. A release never changes, so neither does its sample. */
export function recordSample(format: string, files: Files): void {
  const folder = folderOf(format)
  const path = join(folder, LAST_RELEASE.version + ENDING)
  mkdirSync(folder, { recursive: true })
  if (!existsSync(path)) writeFileSync(path, `${JSON.stringify(files, null, 2)}\n`)
}

/** Returns the samples of earlier releases whose layout an older sample has too. */
export function redundantAmong(samples: readonly Sample[]): Sample[] {
  const layouts = samples.map(({ files }) => [...new Set(layoutOf(files, ''))].sort().join('\n'))
  return samples.filter(
    ({ version }, index) => version !== LAST_RELEASE.version && layouts.indexOf(layouts[index]!) < index,
  )
}

/** Returns the names of the files, fields and settings, and the versions. Numbers in a name differ from run to run. */
function layoutOf(value: unknown, path: string): string[] {
  if (typeof value === 'string') return [path, ...layoutOfText(value, path)]
  if (typeof value === 'number' && /\.version$/i.test(path)) return [`${path} ${value}`]
  if (typeof value !== 'object' || value === null) return [path]
  return Object.entries(value).flatMap(([name, one]) =>
    layoutOf(one, `${path}.${name.replace(/[\da-f]{8,}|\d+/g, 'N')}`),
  )
}

function layoutOfText(text: string, path: string): string[] {
  if (text.startsWith('-----BEGIN')) return []
  if (text.startsWith(GZIP_IN_BASE64)) return layoutOfText(`${gunzipSync(Buffer.from(text, 'base64'))}`, path)
  const link = /scenario=([\w-]+)/.exec(text)
  if (link !== null) return layoutOfText(`${Buffer.from(link[1]!, 'base64url')}`, path)
  const document: unknown = orNull(() => JSON.parse(text))
  if (typeof document === 'object' && document !== null) return layoutOf(document, path)
  if (!text.includes('\n')) return []
  return text.split('\n').flatMap((line) => {
    const setting = /^(?:export )?([A-Za-z_-]{3,})[=:]/.exec(line)
    return setting === null ? layoutOfText(line, path) : `${path} ${setting[1]}`
  })
}

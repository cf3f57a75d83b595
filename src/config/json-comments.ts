// Comments and trailing commas, which a local file of JSON may have, and which flanneld refuses.
import { createScanner } from 'jsonc-parser'

interface JsonExtension {
  /** Offset in the text. */
  readonly at: number
  readonly length: number
  readonly cause: 'a comment' | 'a trailing comma'
}

/** Returns the comments and trailing commas in the order of the text. A comment that does not end is none. */
export function extensionsIn(source: string): JsonExtension[] {
  const found: JsonExtension[] = []
  const scanner = createScanner(source)
  let previous = { at: 0, token: '' }
  let isCommaAfterValue = false
  while (scanner.getPosition() < source.length) {
    scanner.scan()
    const at = scanner.getTokenOffset()
    const token = source.slice(at, scanner.getPosition())
    if (/^\/[/*]/.test(token) && !scanner.getTokenError()) {
      found.push({ at, length: token.length, cause: 'a comment' })
    } else if (token.trim() !== '') {
      if (isCommaAfterValue && /^[}\]]$/.test(token))
        found.push({ at: previous.at, length: 1, cause: 'a trailing comma' })
      isCommaAfterValue = token === ',' && !/^[{[,:]?$/.test(previous.token)
      previous = { at, token }
    }
  }
  return found.sort((a, b) => a.at - b.at)
}

/** Returns the text with blanks in place of comments and trailing commas, so that errors have the positions of the file. */
export function withoutExtensions(source: string): string {
  let text = ''
  for (const { at, length } of extensionsIn(source)) {
    text += source.slice(text.length, at) + source.slice(at, at + length).replace(/[^\r\n]/g, ' ')
  }
  return text + source.slice(text.length)
}

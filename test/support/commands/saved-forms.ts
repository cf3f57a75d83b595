// The forms in which editors, shells and web pages hand over a text.

type Save = (text: string) => Buffer

const utf16 = (text: string) => Buffer.from(text, 'utf16le')
const utf32 = (text: string) => Buffer.from(Uint32Array.from([...text], (one) => one.codePointAt(0)!).buffer)
const crlf = (text: string) => text.replaceAll('\n', '\r\n')

export const SAVED_FORMS: readonly (readonly [string, Save])[] = [
  ['with a byte order mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['by PowerShell', (text) => utf16(`\ufeff${crlf(text)}`)],
  ['in UTF-16BE', (text) => utf16(`\ufeff${text}`).swap16()],
  ['with CRLF', (text) => Buffer.from(crlf(text))],
  ['with CR', (text) => Buffer.from(text.replaceAll('\n', '\r'))],
  ['with empty lines', (text) => Buffer.from(`\n${text}\n \n\n`)],
  ['without a last line end', (text) => Buffer.from(text.trimEnd())],
]

export const REFUSED_ENCODINGS: readonly (readonly [string, Save])[] = [
  ['in UTF-16LE without a mark', utf16],
  ['in UTF-16BE without a mark', (text) => utf16(text).swap16()],
  ['in UTF-32LE', (text) => utf32(`\ufeff${text}`)],
  ['in UTF-32BE', (text) => utf32(`\ufeff${text}`).swap32()],
]

/** Changes of indented JSON, by the cause that messages name. */
export const TYPED_JSON: readonly (readonly [string, (json: string) => string])[] = [
  ['a comment', (json) => `// "pods"\n${json}`],
  ['a comment', (json) => json.replace('{', '{ /* } " */')],
  ['a trailing comma', (json) => json.replace(/\n\}\s*$/, ',\n}')],
]

/** As {@link TYPED_JSON}, but refused in a file too. */
export const PASTED_JSON: typeof TYPED_JSON = [
  ['a comment with #', (json) => json.replace('{', '{ # pods')],
  ['a curly quote', (json) => json.replace(/"([^"\n]*)"/g, '\u201c$1\u201d')],
  ['a no-break space', (json) => json.replace(/^ +/gm, '\u00a0\u00a0')],
  ['an invisible character', (json) => json.replace('{', '{\u200b')],
  ['a code fence of Markdown', (json) => `\`\`\`json\n${json}\n\`\`\`\n`],
]

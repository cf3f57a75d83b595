// Converts JSON as people type and paste it to RFC 8259, wherever the meaning is sure. Each character is replaced
// by one character, so that positions in errors are those of the file.

/** The first place with one kind of deviation from JSON. */
interface JsonRepair {
  /** Offset in the text. */
  readonly at: number
  /** A noun with its article: `a comment`. */
  readonly cause: string
}

export interface RepairedJson {
  readonly text: string
  /** One for each cause, in the order of the text. */
  readonly repairs: readonly JsonRepair[]
}

const CURLY_QUOTES = '\\u201c-\\u201f'
const TOKEN = new RegExp(
  [
    // Only the opening quote: a pattern for a whole string overflows the stack on a long one.
    `(?<quote>["${CURLY_QUOTES}])`,
    '(?<comment>(?://|#)[^\\r\\n]*|/\\*[^]*?(?:\\*/|(?<endless>$)))',
    '(?<fence>```\\w*)',
    '(?<blank>[^\\S \\t\\r\\n]|[\\u00ad\\u200b-\\u200f\\u2060]|\\x1a(?=\\s*$))',
    '[^ \\t\\r\\n]',
  ].join('|'),
  'g',
)
const STRAIGHT_END = /\\.|["\r\n]/g
const CURLY_END = new RegExp(`\\\\.|["\\r\\n${CURLY_QUOTES}]`, 'g')

const BLANK_NAMES: Readonly<Record<string, string>> = {
  '\ufeff': 'a byte order mark',
  '\u00a0': 'a no-break space',
  '\u202f': 'a no-break space',
}

/** Returns the text without comments, fences, trailing commas, curly quotes and odd blanks. Valid JSON stays as it is. */
export function repairJson(source: string): RepairedJson {
  const edits: { at: number; text: string; cause: string }[] = []
  const tokens = new RegExp(TOKEN)
  /** The offset of a comma that follows a value and precedes nothing so far. */
  let comma: number | null = null
  let previous = ''
  for (let match = tokens.exec(source); match !== null; match = tokens.exec(source)) {
    const { 0: token, index: at } = match
    const { quote, comment, endless, fence, blank } = match.groups!
    if (endless !== undefined) break
    if (comment !== undefined) edits.push({ at, text: comment.replace(/[^\r\n]/g, ' '), cause: 'a comment' })
    if (fence !== undefined) edits.push({ at, text: ' '.repeat(fence.length), cause: 'a code fence of Markdown' })
    if (blank !== undefined) edits.push({ at, text: ' ', cause: BLANK_NAMES[blank] ?? 'an invisible character' })
    if ((comment ?? fence ?? blank) !== undefined) continue
    if (comma !== null && '}]'.includes(token)) edits.push({ at: comma, text: ' ', cause: 'a trailing comma' })
    comma = token === ',' && !'{[,:'.includes(previous) ? at : null
    previous = token
    if (quote === undefined) continue
    const end = endOfString(source, at)
    for (const place of [at, end]) {
      if (/[^"\r\n]/.test(source.charAt(place))) edits.push({ at: place, text: '"', cause: 'a curly quote' })
    }
    tokens.lastIndex = end + 1
  }
  return applied(source, edits)
}

/** Returns the offset of the closing quote, or else of the line's end. A curly quote closes only what one has opened. */
function endOfString(source: string, start: number): number {
  const ends = source[start] === '"' ? STRAIGHT_END : CURLY_END
  ends.lastIndex = start + 1
  for (let match = ends.exec(source); match !== null; match = ends.exec(source)) {
    if (match[0].length === 1) return match.index
  }
  return source.length
}

function applied(source: string, edits: (JsonRepair & { readonly text: string })[]): RepairedJson {
  const firsts = new Map<string, JsonRepair>()
  let text = ''
  for (const { at, cause, text: replacement } of edits.sort((a, b) => a.at - b.at)) {
    text += source.slice(text.length, at) + replacement
    if (!firsts.has(cause)) firsts.set(cause, { at, cause })
  }
  return { text: text + source.slice(text.length), repairs: [...firsts.values()] }
}

// Finds characters that come with pasted text, and that an error which quotes the value does not show. They are named only after
// a failure, and never removed: a password or the name of a file may have them on purpose.
import { VARIABLE_PREFIX } from '../config/flag-table.ts'
import type { Environment } from '../config/flag-values.ts'

const STRAYS: readonly (readonly [RegExp, string])[] = [
  [/\r$/, 'ends with a carriage return, as in a file with Windows line endings'],
  [/\ufeff/, 'has a byte order mark'],
  [/[\u00a0\u2000-\u200b\u202f\u3000]/, 'has a no-break, zero-width or other typographic space'],
  [/^[ \t]+\S|\S[ \t]+$/, 'begins or ends with a blank'],
  [/^[\u2010-\u2015\u2212]/, 'begins with a typographic dash in place of "-" or "--"'],
  [/(^|=)[\u2018\u201c\u201e]/, 'has typographic quotes'],
  [/^#$|^-\S+#$|\s#|#\s/, 'has a "#", which begins a comment only at the start of a line of an options file'],
]

/** Returns a clause on the first such argument or variable; `null` without one. It quotes no value, which may be a secret. */
export function findStrayCharacter(argv: readonly string[], environment: Environment): string | null {
  const own = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv
  const values = [
    ...own.map((word, index) => [`word ${index + 1} after "flannelette"`, word] as const),
    ...Object.entries(environment).filter(([name]) => VARIABLE_PREFIX.test(name) && !name.endsWith('_OPTS')),
  ]
  for (const [name, value = ''] of values) {
    const stray = STRAYS.find(([pattern]) => pattern.test(value))
    // A text of several lines, such as a hex dump, has all of these.
    if (stray !== undefined && !value.includes('\n')) return `${name} ${stray[1]}`
  }
  return null
}

// The type that ties a language to the English table: a text that takes other values does not compile, and a text
// that is missing is shown in English.
import type * as english from './en/index.ts'

type Translation<T> = T extends string
  ? string
  : T extends (...values: infer Values) => infer Text
    ? (...values: Values) => Translation<Text>
    : { readonly [Key in keyof T]: Translation<T[Key]> }

/** Returns the word for a name that comes from a daemon, which may know more names than the table; else the name. */
export function wordFor(words: Readonly<Record<string, string>>, name: string): string {
  return Object.hasOwn(words, name) ? words[name]! : name
}

export type Texts = Translation<typeof english>

type Incomplete<T> = T extends string | readonly unknown[] | ((...values: never[]) => unknown)
  ? T
  : { readonly [Key in keyof T]?: Incomplete<T[Key]> }

/** The table of another language, which may lack texts. */
export type TranslatedTexts = { readonly [Part in keyof Texts]: Incomplete<Texts[Part]> }

/** Returns the translated texts, and the English text for each one that is missing. */
export function withFallback<T>(original: T, translated: NoInfer<Incomplete<T>> | undefined): T {
  if (translated === undefined) return original
  if (typeof original !== 'object' || original === null || Array.isArray(original)) return translated as T
  const table = translated as Readonly<Record<string, unknown>>
  const entries = Object.entries(original).map(([key, text]) => [key, withFallback(text, table[key])])
  return { ...table, ...Object.fromEntries(entries) }
}

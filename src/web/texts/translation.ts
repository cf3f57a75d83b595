// The type that ties a language to the English table: a text that is missing, or takes other values, does not compile.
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

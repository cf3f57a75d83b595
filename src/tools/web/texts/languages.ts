// The languages of the page, each with its table of texts.
import * as en from './en/index.ts'
import { type Texts, withFallback } from './translation.ts'
import * as zh from './zh/index.ts'

export type { Texts }

const english: Texts = en
const chinese = withFallback(english, zh)

/** A key is the value of `lang` in a link. `tag` is that of BCP 47; `name` is written in the language itself. */
export const LANGUAGES = {
  en: { tag: 'en', name: 'English', texts: english },
  zh: { tag: 'zh-CN', name: '中文', texts: chinese },
} satisfies Record<string, { tag: string; name: string; texts: Texts }>

export type Language = keyof typeof LANGUAGES

/** Returns the first of `tags` that the page speaks, whatever its region or script; English if there is none. */
export function chooseLanguage(tags: readonly string[]): Language {
  const wanted = tags.map((tag) => tag.toLowerCase().split('-')[0]!)
  return wanted.find((code): code is Language => Object.hasOwn(LANGUAGES, code)) ?? 'en'
}

// The choice of a language, and what the type of a table cannot check.
import { expect, it } from 'vitest'
import { chooseLanguage, LANGUAGES } from '../../../../src/web/texts/languages.ts'

/** Names that Chinese articles leave in English. */
const KEPT = ['VTEP MAC', 'veth pair']

function stringsOf(table: unknown, path = ''): [path: string, text: string][] {
  if (typeof table === 'string') return [[path, table]]
  return Object.entries(table as object).flatMap(([key, value]) => stringsOf(value, `${path}/${key}`))
}

it.each([
  [['zh-CN', 'en'], 'zh'],
  [['', 'de', 'ZH-Hant-TW'], 'zh'],
  [['en', 'zh-CN'], 'en'],
  [['constructor', 'fr'], 'en'],
])('chooses for %j the language %s', (tags, language) => {
  expect(chooseLanguage(tags)).toBe(language)
})

it('has Chinese for each English phrase, with the same code between backticks', () => {
  const chinese = new Map(stringsOf(LANGUAGES.zh.texts))
  const phrases = stringsOf(LANGUAGES.en.texts).filter(([, text]) => /\w \w/.test(text) && !KEPT.includes(text))
  const codeIn = (text: string) => [...new Set(text.match(/`[^`]*`/g))].sort()
  expect(phrases.length).toBeGreaterThan(200)
  for (const [path, english] of phrases) {
    expect.soft(chinese.get(path), path).toMatch(/\p{Script=Han}/u)
    expect.soft(codeIn(chinese.get(path)!), path).toEqual(codeIn(english))
  }
})

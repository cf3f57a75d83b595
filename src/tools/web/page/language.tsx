// The language of the page: `lang` in the URL hash, or else the browser's.
import { type ComponentChildren, type ComponentType, createContext } from 'preact'
import { useContext, useLayoutEffect } from 'preact/hooks'
import { chooseLanguage, LANGUAGES, type Language, type Texts } from '../texts/languages.ts'
import { setHash, useHash } from './hooks.ts'

const PageLanguage = createContext<Language>('en')

/** Stands around the whole page. */
export function WithLanguage({ children }: { children: ComponentChildren }) {
  const language = chooseLanguage([useHash().get('lang') ?? '', ...navigator.languages])
  useLayoutEffect(() => {
    document.documentElement.lang = LANGUAGES[language].tag
  }, [language])
  return <PageLanguage.Provider value={language}>{children}</PageLanguage.Provider>
}

export function useLanguage(): Language {
  return useContext(PageLanguage)
}

/** Returns the table of the page's language, and renders again when that changes. Keep no text of it in state. */
export function useTexts(): Texts {
  return LANGUAGES[useLanguage()].texts
}

/** One button, which names the next language in that language. It keeps the focus when it is pressed. */
export function LanguageSwitch() {
  const codes = Object.keys(LANGUAGES) as Language[]
  const next = codes[(codes.indexOf(useLanguage()) + 1) % codes.length]!
  return (
    <button type="button" lang={LANGUAGES[next].tag} onClick={() => setHash({ lang: next })}>
      {LANGUAGES[next].name}
    </button>
  )
}

/** Shows a text of the table, with what stands between backticks as code. `Part` shows the text of each part. */
export function Prose({ text, Part }: { text: string; Part?: ComponentType<{ text: string }> }) {
  const parts = text.split('`').map((part, index) => (Part ? <Part key={index} text={part} /> : part))
  return <>{parts.map((part, index) => (index % 2 === 0 ? part : <code key={index}>{part}</code>))}</>
}

/** Runs of Chinese characters and full-width punctuation. */
export const CHINESE = /([\p{Script=Han}\u3000-\u303f\uff00-\uffef]+)/u
const TWO_WORDS = /[a-z] [a-z]/i

/** The text of a firewall rule, in parentheses behind its place. */
export const RULE_TEXT = /(?<= (?:rule|handle) \d+ )(\((?:"[^"]*"|\([^()]*\)|[^()"])*\))/

/** Shows a text that may be, or quote, a message of a daemon or an error. Those are English on every page. */
export function Reported({ text }: { text: string }) {
  // Words that no table holds are marked, so that a screen reader pronounces them.
  const english = (part: string) => <span lang="en">{part}</span>
  const marked = (part: string) => (TWO_WORDS.test(part) ? english(part) : part)
  const isEnglish = useLanguage() === 'en'
  const prose = (part: string) => (isEnglish ? part : part.split(CHINESE).map(marked))
  const rule = (part: string) => <code lang="en">{part}</code>
  return <>{text.split(RULE_TEXT).map((part, index) => (index % 2 === 0 ? prose(part) : rule(part)))}</>
}

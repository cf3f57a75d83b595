// Finds the terms of the glossary in a text.

import { memoizeLast } from '../../../../base/memoize.ts'
import type { Texts } from '../../texts/languages.ts'

type Terms = Texts['glossary']['terms']
export type TermName = keyof Terms

export interface TextPart {
  readonly text: string
  readonly term?: TermName
}

const indexOf = memoizeLast((terms: Terms) => {
  const names = new Map<string, TermName>()
  for (const [name, { words }] of Object.entries(terms)) {
    for (const word of words) names.set(word, name as TermName)
  }
  const words = [...names.keys()].map((word) => word.replaceAll('.', '\\.'))
  // Names such as pod1.1, flannel.10 and my-pod are not terms.
  return { names, pattern: new RegExp(`(?<![\\w.-])(${words.join('|')})(?![\\w-])`) }
})

/** Splits a text into its terms and the text between them. A term that is repeated is marked only the first time. */
export function findTerms(text: string, terms: Terms): TextPart[] {
  const { names, pattern } = indexOf(terms)
  const found = new Set<TermName>()
  return text.split(pattern).map((part, index) => {
    const term = index % 2 === 1 ? names.get(part) : undefined
    if (term === undefined || found.has(term)) return { text: part }
    found.add(term)
    return { text: part, term }
  })
}

// docs/glossary.md: a term that no other document and no source file uses does not belong there.
import { expect, test } from 'vitest'
import { projectFiles, textOf } from './support/rules/source-tree.ts'

const GLOSSARY = 'docs/glossary.md'

test('every term of the glossary is used', () => {
  // The first cell of a row may hold several terms.
  const rows = [...textOf(GLOSSARY).matchAll(/^\| (?!term \|)([^|]+) \| .+ \|$/gm)]
  const terms = rows.flatMap(([, cell = '']) => cell.replaceAll('`', '').split(', '))
  const texts = projectFiles()
    .filter(({ path }) => /^(docs|src|dataplane)\/|^README/.test(path) && path !== GLOSSARY)
    .map(({ text }) => text.toLowerCase().replace(/\s+/g, ' '))
  expect(terms).toContain('VTEP')
  expect(terms.filter((term) => !texts.some((text) => text.includes(term.toLowerCase())))).toEqual([])
})

// The words of code and documents: each row of the table finds the text planted for it, and the tree has no finding.
import { describe, expect, test } from 'vitest'
import { PROMISED, REPLACED_NAMES, REPLACED_WORDS, wordsAreTheFields } from './support/rules/language.ts'
import { projectFiles, type SourceFile } from './support/rules/source-tree.ts'

const FILES = projectFiles()
const file = (path: string, text: string): SourceFile => ({ path, text: `${text}\n` })

describe('code and documents use the words of the field', () => {
  test.each([...REPLACED_WORDS, ...REPLACED_NAMES])('finds $planted', ({ planted, instead }) => {
    const found = wordsAreTheFields([file('docs/a.md', planted)])
    expect(found).toEqual([expect.stringMatching(/^docs\/a\.md:1: /)])
    expect(found[0]).toContain(instead)
  })

  test.each([
    file('src/a.ts', "import { a } from './lookout.ts'"),
    file('src/doorbell.ts', '// What it is.'),
    file('src/a.ts', "throw new Error('nobody answers')"),
    file('test/a.test.ts', "test('a rung is asked again', () => {})"),
    file('docs/deploy/a.yaml', '# taken by\n# now'),
    file('src/a.ts', '/**\n * A device of\n * its own.\n */'),
  ])('finds what was planted in $text of $path', (planted) => {
    expect(wordsAreTheFields([planted])).toHaveLength(1)
  })

  test.each([
    'a look-up; looks at the route; lookups; the lookup',
    'half a second; the upper half of the checksum; half-open',
    'always; away; under way; a way to configure it',
    'the others; one of the other workers',
    'training; strange; formerly; a bookmark',
  ])('accepts %s', (valid) => {
    expect(wordsAreTheFields([file('docs/a.md', valid)])).toEqual([])
  })

  test('accepts names that other programs rely on', () => {
    const promises = [
      "const { offenders } = status; status.offenders; { offenders: [] }; '`offenders`'; docs/troubleshooting/doctor.md#doctor-offenders",
      '`host-view`, [host](troubleshooting/doctor.md#doctor-host-view); /run/flannelette/seats/1',
    ]
    expect(promises.flatMap((text) => wordsAreTheFields([file('docs/a.md', text)]))).toEqual([])
  })

  test.each(PROMISED)('%o is in the sources', ({ text }) => {
    const sources = FILES.filter(({ path }) => /^(src\/|docs\/|CHANGELOG)/.test(path))
    expect(sources.some((source) => source.text.match(text) !== null)).toBe(true)
  })

  test('holds in the project', () => {
    expect(wordsAreTheFields(FILES)).toEqual([])
  })
})

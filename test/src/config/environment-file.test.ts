// The syntax of systemd's environment files.
import { expect, test } from 'vitest'
import { parseEnvironmentFile, splitArguments } from '../../../src/config/environment-file.ts'
import { ARGUMENTS_OF_A, CONTINUED_COMMENT, VALUES_OF_A } from '../../support/package/environment-files.ts'

const parse = (text: string) => parseEnvironmentFile(text, () => false)

test.each(VALUES_OF_A)('the file %j gives %j', (text, value) => {
  expect(parse(text).variables.get('A') ?? null).toBe(value)
})

test.each(ARGUMENTS_OF_A)('the value %j gives the arguments %j', (value, words) => {
  expect(splitArguments(value)).toEqual(words)
})

test('a backslash continues a comment only for an older systemd', () => {
  const { variables, problems } = parse(CONTINUED_COMMENT)
  expect({ variables, problems }).toEqual({ variables: new Map([['A', '1']]), problems: [] })
  expect(parseEnvironmentFile(CONTINUED_COMMENT, () => true)).toMatchObject({
    variables: new Map(),
    problems: [{ line: 1 }],
  })
})

test.each([
  ['export A=hunter2', '"export"'],
  ['hunter2', 'no "="'],
  ['1A=hunter2', 'name is invalid'],
  ['A="hunter2', 'opens a quote'],
  ['A=hunter2 # old', 'ends in a comment'],
  ['A="hunter2" # old', 'ends in a comment'],
  ['\ufeffA=hunter2', 'byte order mark'],
  ['\ufeff# hunter2', 'byte order mark'],
  ['FLANNELETTE_OPTS="--iface=hunter2\u00a0--ip-masq"', 'a no-break space (U+00A0), which does not separate flags'],
  ['FLANNELETTE_OPTS=--iface\u3000hunter2', 'U+3000'],
  ['FLANNELETTE_OPTS=--iface=hunter2\u200b', 'an invisible character (U+200B)'],
  ['\u00a0A=hunter2', 'ignored by systemd: it has a no-break space'],
  ['\u00a0# hunter2', 'ignored by systemd: it has a no-break space'],
  ['A=hunter2\ufffd', 'the whole file'],
])('the line %j is named by its number, and not quoted', (line, words) => {
  const { problems } = parse(`# comment\nB="1\n2"\n\n${line}\n`)
  expect(problems).toMatchObject([{ line: 5, message: expect.stringContaining(words) }])
  expect(JSON.stringify(problems)).not.toContain('hunter2')
})

test('a password and a comment may have a no-break space', () => {
  expect(parse('# a\u00a0b\nFLANNELETTE_ETCD_PASSWORD=a\u00a0b\n').problems).toEqual([])
})

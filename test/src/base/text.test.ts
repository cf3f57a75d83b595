// Short texts for operators: a noun agrees with its number, spans have two units, words from outside are safe to print.
import { describe, expect, test } from 'vitest'
import { escapeControls, formatSpan, pluralize, sanitize } from '../../../src/base/text.ts'

test('a noun agrees with its count', () => {
  expect([0, 1, 2].map((count) => pluralize(count, 'host'))).toEqual(['0 hosts', '1 host', '2 hosts'])
})

describe('a time span', () => {
  test.each([
    [-5000, '0s'],
    [400, '0s'],
    [59_400, '59s'],
    [61_000, '1m1s'],
    [3_600_000, '1h'],
    [86_220_000, '23h57m'],
    [90_061_000, '1d1h'],
  ])('of %d ms reads %s', (ms, text) => {
    expect(formatSpan(ms)).toBe(text)
  })
})

describe('control characters are written out', () => {
  test.each([
    ['\u001b[2J\u001b]0;owned\u0007', '\\x1b[2J\\x1b]0;owned\\x07'],
    ['a\nb\r\tc', 'a b\\x0d\\x09c'],
    ['\u009b31m\u007f', '\\x9b31m\\x7f'],
    ['\u202etxt.exe\u2066', '\\u202etxt.exe\\u2066'],
    ['größe → 日本 🙂', 'größe → 日本 🙂'],
  ])('%j becomes %j', (text, shown) => {
    expect(escapeControls(text)).toBe(shown)
  })
})

test('words from outside are cut to a length', () => {
  expect(sanitize('x'.repeat(1_000_000), 10)).toBe('xxxxxxxxxx…')
  expect(sanitize('x'.repeat(10), 10)).toBe('xxxxxxxxxx')
  expect(sanitize('\u001b'.repeat(1_000_000), 10)).toBe('\\x1b\\x1b\\x…')
})

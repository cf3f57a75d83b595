// Environment files, and what systemd makes of them. A unit test holds the parser against these values, and a test of the
// package holds the values against systemd.

/** The text of a file, and the value of the variable A; `null` if it has none. */
export const VALUES_OF_A: readonly (readonly [text: string, value: string | null])[] = [
  ['A=one \\\n  two\n', 'one   two'],
  ['A="one \\\ntwo"\n', 'one two'],
  ["A='one \\\ntwo'\n", 'one \\\ntwo'],
  ['word=x\nA="pa$word"\n', 'pa$word'],
  ['A=abc #x\n', 'abc #x'],
  ['A="abc" #x\n', 'abc#x'],
  ['export A=1\n', null],
  ['A: 1\n', null],
  ['; A=1\n', null],
  ['  A \t=  1 \t\r\n', '1'],
  ['A=1\nA=2', '2'],
  ['A=\n', ''],
  ['A=a"b c"\n', 'a"b c"'],
  ['A=\'a\' "b"c\n', 'abc'],
  ['A=a\\nb\\ \n', 'anb '],
  ['A=a\\\r\nB=1\r\n', 'a'],
  ['A="\\"\\$\\\\\\n"\n', '"$\\\\n'],
  ['B="1\nA=2\n', null],
  ['A="1\nB=2\n', '1\nB=2\n'],
  ['A=\u201c1\u201d\n', '\u201c1\u201d'],
  ['\ufeffA=1\n', null],
  ['A=1\nB=\0\n', null],
]

/** Before version 254 systemd finds no variable here. */
export const CONTINUED_COMMENT = '# old \\\nA=1\n'

/** A value, and the arguments that `$A` gives in a command line. */
export const ARGUMENTS_OF_A: readonly (readonly [value: string, words: readonly string[]])[] = [
  [' a  b\tc\n', ['a', 'b', 'c']],
  ['--x="a b"c \'d "e\'', ['--x=a bc', 'd "e']],
  ['a\\ b "c\\"d" \'e\\.f\'', ['a b', 'c"d', 'e.f']],
  ['a "b c', ['a', 'b c']],
  ['a "" b', ['a', '', 'b']],
]

// The comparison on which the tests of the manual's samples rely.
import { expect, test } from 'vitest'
import { missingLines } from './support/docs/shown-output.ts'

const OUTPUT = 'NODE    SUBNET\nhost1   10.244.7.0/24 (first)\njoin --token FLT1_abc\n'

test.each([
  ['other numbers and blanks', 'NODE SUBNET\nhost1 10.244.1.0/24 (first)', []],
  ['omitted text and lines', '…\njoin --token FLT1_…', []],
  ['another word', 'NODE NETWORK', ['NODE NETWORK']],
  ['a part of a line', 'join --token', ['join --token']],
  ['another order', 'join …\nNODE SUBNET', ['NODE SUBNET']],
])('a sample with %s', (_, shown, missing) => {
  expect(missingLines(OUTPUT, shown)).toEqual(missing)
})

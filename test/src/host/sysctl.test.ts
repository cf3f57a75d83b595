// The kernel's range of local ports, as it prints it.
import { expect, test } from 'vitest'
import { localPortRange, parsePortRange } from '../../../src/host/sysctl.ts'

test.each([
  ['32768\t60999\n', 32768, 60999],
  ['1024 65535', 1024, 65535],
  ['50000 50000', 50000, 50000],
])('%j is the first and the last port', (text, first, last) => {
  expect(parsePortRange(text)).toEqual({ first, last })
})

test.each(['', 'x y', '60999 32768', '0 100', '40000 65536', '40000'])('%j is not a range: the default one', (text) => {
  expect(parsePortRange(text)).toEqual({ first: 32768, last: 60999 })
})

test('this host has a range', () => {
  expect(localPortRange().first).toBeGreaterThan(0)
})

// The text for a store that cannot be reached.
import { expect, test } from 'vitest'
import { unreachableInWords } from '../../../src/status/status-line.ts'

test.each([
  ['etcd:a', 'store etcd:a cannot be reached (closed)', 'unreachable: store etcd:a cannot be reached (closed)'],
  ['etcd:a', '', 'unreachable: etcd:a'],
])('a store is named once: %s, %s', (name, why, words) => {
  expect(unreachableInWords({ name, reachable: false, why })).toBe(words)
})

// Splitting a listing into its items.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ListReader } from '../../../../../src/daemon/store/kubernetes/list-reader.ts'

test('yields the items and the rest of any list, wherever its text is cut', () => {
  const tricky = fc.string({ unit: fc.constantFrom('"', '\\', '[', ']', '{', '}', 'a') })
  const object = fc.dictionary(tricky, fc.oneof(tricky, fc.jsonValue()))
  fc.assert(
    fc.property(fc.array(object), object, fc.integer({ min: 1, max: 40 }), (items, metadata, size) => {
      const text = JSON.stringify({ metadata, items, last: metadata }, null, size % 2)
      const reader = new ListReader()
      const found: string[] = []
      for (let at = 0; at < text.length; at += size) found.push(...reader.push(text.slice(at, at + size)))
      const compact = (one: string) => JSON.stringify(JSON.parse(one))
      expect(found.map(compact)).toEqual(items.map((item) => JSON.stringify(item)))
      expect(compact(reader.envelope)).toBe(JSON.stringify({ metadata, items: items.map(() => 0), last: metadata }))
    }),
  )
})

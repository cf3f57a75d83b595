// Tables on terminals of every width.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { table } from '../../../src/base/table.ts'
import { terminalOf } from '../../../src/base/terminal.ts'

const at = (columns: number) => ({ colour: false, unicode: false, columns })

test('a narrow table loses columns by their rank, then continues below itself', () => {
  const heading = ['KEY', { title: 'LATE', drop: 2 }, { title: 'SOON', drop: 1 }, 'ONE', 'TWO']
  const text = (columns: number) => table(heading, [['k', 'l', 's', '→', '2']], at(columns))
  expect(text(25)).toBe('KEY  LATE  SOON  ONE  TWO\nk    l     s     ->   2\n')
  expect(text(24)).toBe('KEY  LATE  ONE  TWO\nk    l     ->   2\n')
  expect(text(12)).toBe('KEY  ONE\nk    ->\n\nKEY  TWO\nk    2\n')
})

test('a Chinese character takes two columns', () => {
  const rows = [
    ['节点', 'a'],
    ['n', 'b'],
  ]
  expect(table(['K', 'V'], rows, { colour: false, unicode: true })).toBe('K     V\n节点  a\nn     b\n')
})

test('any table fits, and has every word of its cells', () => {
  const word = fc.stringMatching(/^[0-9a-f:./]{1,39}$/, { size: 'max' })
  const sentence = fc.array(word, { minLength: 1 }).map((words) => words.join(' '))
  const heading = ['A', 'B', { title: 'C', wrap: true }, 'D', { title: 'E', wrap: true }]
  fc.assert(
    fc.property(
      fc.array(fc.tuple(word, word, sentence, word, sentence)),
      fc.integer({ min: 80, max: 200 }),
      (rows, columns) => {
        const text = table(heading, rows, at(columns))
        expect(text.split('\n').filter(({ length }) => length > columns)).toEqual([])
        expect([...new Set(text.match(/[^\sA-E]+/g))].sort()).toEqual(
          [...new Set(rows.flat().join(' ').match(/\S+/g))].sort(),
        )
      },
    ),
  )
})

test.each([
  [{ isTTY: true, columns: 100 }, {}, 100],
  [{ isTTY: true, columns: 0 }, {}, 80],
  [{ isTTY: true, columns: 100 }, { COLUMNS: 'wide' }, 100],
  [{}, { COLUMNS: '90' }, 90],
  [{}, {}, undefined],
])('the width of %j with %j is %s', (stream, environment, columns) => {
  expect(terminalOf(stream, environment).columns).toBe(columns)
})

// The commands that change the names in the kernel.
import { expect, test } from 'vitest'
import { TableElements } from '../../../../src/names/rules/table-elements.ts'

const change = (elements: TableElements, targets: Record<string, string[]>, holds: [string, string][] = []) =>
  elements.change({ targets: new Map(Object.entries(targets)), holds })
const commandsOf = (elements: TableElements) =>
  elements
    .takeCommands()
    .replaceAll(' element inet flannelette-names', '')
    .match(/^(?!.*zones).+$/gm) ?? []

test('only what has changed since the last write is sent', () => {
  const elements = new TableElements()
  change(elements, { '244.1.1.1': ['10.244.2.2'], '244.2.2.2': ['10.244.2.3'] })
  elements.takeCommands()
  change(elements, { '244.1.1.1': [], '244.3.3.3': ['10.244.2.9'] })
  change(elements, { '244.1.1.1': ['10.244.2.2'], '244.3.3.3': [] })
  expect(elements.takeCommands()).toBe('')

  change(elements, { '244.2.2.2': ['10.244.2.1', '10.244.2.3'] }, [['10.244.3.0', '10.244.1.2']])
  expect(commandsOf(elements)).toEqual([
    'delete replica-0 { 244.2.2.2 }',
    'add replica-0 { 244.2.2.2 : 10.244.2.1 }',
    'add targets { 244.2.2.2 . 10.244.2.1 }',
    'add replica-1 { 244.2.2.2 : 10.244.2.3 }',
    'add holds { 10.244.3.0 . 10.244.1.2 }',
  ])
})

test('the table grows for a name with many replicas', () => {
  const elements = new TableElements()
  change(elements, { '244.1.1.1': Array.from({ length: 9 }, (_, index) => `10.244.2.${2 + index}`) })
  expect(elements.replicas).toBeGreaterThanOrEqual(9)
})

// What `init` and `join` look after, by their flags and by the earlier run.
import { expect, test } from 'vitest'
import { choicesOf } from '../../../../src/setup/node/choices.ts'

const NONE = { engine: 'none', firewall: 'none' } as const
const KEPT = { engine: 'podman', firewall: 'ufw' } as const

test.each([
  ['a new node gets both', {}, false, null, { engine: 'auto', firewall: 'auto' }],
  ['a new node can opt out', { engine: 'none', firewall: false }, false, null, NONE],
  ['a node without a record gets nothing', {}, true, null, NONE],
  ['a repetition keeps the choices', {}, true, KEPT, KEPT],
  ["a repetition leaves the operator's firewall alone", {}, true, NONE, NONE],
  ['--firewall opts in again', { firewall: true }, true, NONE, { ...NONE, firewall: 'auto' }],
  ['a flag replaces a choice', { engine: 'docker', firewall: false }, true, KEPT, { ...NONE, engine: 'docker' }],
] as const)('%s', (_, flags, isRepeated, previousChoices, choices) => {
  expect(choicesOf(flags, { isRepeated, previousChoices })).toEqual(choices)
})

// Which engine gets the network of a new node.
import { expect, test } from 'vitest'
import { chooseEngine } from '../../../../src/cni/containers/engine-choice.ts'

test.each([
  ['running', true, false, 'Docker'],
  ['stopped', true, false, 'Podman'],
  ['absent', true, false, 'Podman'],
  ['stopped', false, false, undefined],
  ['absent', false, false, undefined],
  ['running', true, true, undefined],
] as const)('Docker %s, Podman %s, pods of CNI %s: %s', (docker, hasPodman, hasCniPods, name) => {
  expect(chooseEngine({ docker, hasPodman, hasCniPods }).engine?.name).toBe(name)
})

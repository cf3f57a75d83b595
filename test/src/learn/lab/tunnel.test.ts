// The labs and files that `lab tunnel` refuses.

import { expect, test } from 'vitest'
import { LAB_DEFAULTS, type LabOptions } from '../../../../src/learn/lab/plan.ts'
import { checkTunnelLab } from '../../../../src/learn/lab/tunnel/process.ts'
import { compileTunnel } from '../../../../src/learn/lab/tunnel/program.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each<[string, Partial<LabOptions>]>([
  ['--backend udp', { backend: 'udp' }],
  ['--backend-keys', { backendKeys: { VNI: 7 } }],
  ['--direct-routing', { directRouting: true }],
  ['--etcd', { etcd: true }],
  ['--family ipv6', { family: 'ipv6' }],
])('a lab with %s is refused', (flag, options) => {
  expect(() => checkTunnelLab({ ...LAB_DEFAULTS, ...options })).toThrow(`in a lab with ${flag}`)
})

test('a missing file leads to the command that prints the example', async () => {
  const compiled = compileTunnel(`${temporaryDirectory()}/none.ts`)
  const error = await compiled.catch((error) => error)
  expect(error.code).toBe('usage')
  expect(commandsOfSteps(error)).toEqual(['flannelette lab tunnel --print'])
})

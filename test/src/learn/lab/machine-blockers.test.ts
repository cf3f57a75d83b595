// The message for each combination of what a container withholds from a lab.

import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { type LabMachine, machineRefusal } from '../../../../src/learn/lab/machine-blockers.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'

const SUITABLE: LabMachine = { tunError: null, tunMode: 0o666, missingCapabilities: [], isProcSysReadOnly: false }
const OBSTACLES: readonly { cause: string; change: Partial<LabMachine> }[] = [
  { cause: '/dev/net/tun cannot be opened (ENOENT)', change: { tunError: 'ENOENT', tunMode: null } },
  { cause: 'root lacks CAP_SYS_ADMIN', change: { missingCapabilities: ['CAP_SYS_ADMIN'] } },
  { cause: '/proc/sys is read-only', change: { isProcSysReadOnly: true } },
]

test.each([1, 2, 3, 4, 5, 6, 7])('combination %i gets all its causes, one flag, and the playground', (bits) => {
  const present = OBSTACLES.filter((_, index) => bits & (1 << index))
  const { message, remedy } = machineRefusal(Object.assign({}, SUITABLE, ...present.map(({ change }) => change)))!
  expect(OBSTACLES.filter(({ cause }) => message.includes(cause))).toEqual(present)
  expect(remedyText(remedy)).toContain('--privileged')
  expect(commandsOfSteps(remedy)).toContain('npm run playground:build')
  expect(remedyText(remedy)).not.toMatch(/--cap-add|--device/)
})

test('a suitable machine is not refused', () => {
  expect(machineRefusal(SUITABLE)).toBeNull()
})

test('a device that only root may open gets chmod', () => {
  const refusal = machineRefusal({ ...SUITABLE, tunError: 'EACCES', tunMode: 0o600 })
  expect(refusal?.message).toContain('has mode 0600')
  expect(commandsOfSteps(refusal)).toEqual(['chmod 0666 /dev/net/tun'])
})

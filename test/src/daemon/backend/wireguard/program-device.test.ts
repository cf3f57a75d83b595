// What a start says when the program of a WireGuard device is missing.
import { expect, onTestFinished, test, vi } from 'vitest'
import { ProgramDevice } from '../../../../../src/daemon/backend/wireguard/program-device.ts'
import { remedyMatching } from '../../../../support/commands/remedy-steps.ts'

test.each([
  ['wireguard-go', 'apt-get install wireguard-go'],
  ['wireguard-go-newer', 'correct --wireguard-program'],
])('a missing %s has a remedy', (program, remedy) => {
  vi.stubEnv('PATH', '/nonexistent')
  onTestFinished(() => void vi.unstubAllEnvs())
  const device = new ProgramDevice('flannel-wg', { program, socketDirectory: '/nonexistent' })
  expect(() => device.requireTools()).toThrow(expect.objectContaining({ program, remedy: remedyMatching(remedy) }))
})

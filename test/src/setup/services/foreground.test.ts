// `leave` and the command that runs the services both remove the file of a process, as soon as that process has ended.
import { lstatSync, statSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { Foreground } from '../../../../src/setup/services/foreground.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

vi.mock('node:fs', { spy: true })

test('a service has stopped if its process file disappears just before it is opened', async () => {
  vi.mocked(lstatSync).mockReturnValueOnce(statSync(process.execPath))
  expect(await new Foreground(new VirtualClock()).isRunning('flannelette-test-absent')).toBe(false)
})

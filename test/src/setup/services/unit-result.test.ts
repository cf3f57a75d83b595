// The cause of a service's end, from the results that systemd has logged.
import { expect, test } from 'vitest'
import { serviceFailure } from '../../../../src/setup/node/readiness.ts'
import { endCauseIn } from '../../../../src/setup/services/service.ts'
import { SystemdServices } from '../../../../src/setup/services/systemd.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function failureAfter(...results: string[]) {
  const services = Object.assign(new SystemdServices(new VirtualClock()), {
    lastLines: async () => [],
    endCause: async () => endCauseIn(results),
  })
  return serviceFailure('flannelette', services, { changed: () => {}, warn: () => {}, note: () => {} })
}

test('the watchdog is named, also after a restart has reset the result', async () => {
  expect((await failureAfter('', 'watchdog', 'success')).message).toContain('the watchdog of systemd killed it')
})

test('a program that has ended by itself has the cause in its log', async () => {
  expect((await failureAfter('exit-code')).remedy).toContain('log above')
})

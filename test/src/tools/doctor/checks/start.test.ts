// What `doctor --preflight` says of the store while a daemon runs.
import { expect, test } from 'vitest'
import { nextStart } from '../../../../../src/tools/doctor/checks/start.ts'
import { status, withStatus } from '../../../../support/commands/doctor-facts.ts'

const { store } = status()

test('names the store that answers the daemon', () => {
  expect(nextStart(withStatus({ store }))).toMatchObject([
    { severity: 'ok', message: `the store ${store.name} answers the running daemon` },
  ])
})

test('names the member that answers in place of the configured endpoint', () => {
  const learnedEndpoint = 'https://192.0.2.21:2479'
  expect(nextStart(withStatus({ store: { ...store, learnedEndpoint } }))).toMatchObject([
    { severity: 'ok', message: expect.stringContaining(`through its member ${learnedEndpoint}`) },
  ])
})

// Who can reach the page of `lab web`, and how much of a packet it has.
import { expect, test } from 'vitest'
import { serveUntil, webCommand } from '../../../../src/cli/lab/web.ts'
import type { Lab } from '../../../../src/learn/lab/lab.ts'
import { LAB_TRACING } from '../../../../src/learn/lab/traced-daemons.ts'
import { recordListeners } from '../../../support/host/listeners.ts'

test('without --listen the page is on loopback, and each start has a new token of 128 bits', async () => {
  const listeners = recordListeners()
  const paths = new Set<string>()
  for (let start = 0; start < 2; start++) {
    let address = ''
    await serveUntil(AbortSignal.abort(), { name: 'unused' } as Lab, webCommand().opts(), (url) => {
      address = listeners().at(-1)!.address
      paths.add(new URL(url).pathname)
    })
    expect(address).toBe('127.0.0.1')
  }
  expect([...paths]).toEqual(Array(2).fill(expect.stringMatching(/^\/[\da-f]{32}\/$/)))
})

test('its traces keep no more bytes of a packet than docs/security.md says', () => {
  expect(LAB_TRACING.snapBytes).toBeLessThanOrEqual(1536)
})

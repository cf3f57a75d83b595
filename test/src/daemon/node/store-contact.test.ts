// A store that cannot be used: status and log have its true reason and remedy.
import { expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { LeaseNews } from '../../../../src/model/lease/lease-store.ts'
import { outageInWords } from '../../../../src/model/status/status-line.ts'
import { makeHost, remote, started, stopped } from '../../../support/host/agent-host.ts'

test.each([
  ['store-refused', 'store-refused', 'not accessible: why', 'do this'],
  ['store-unreadable', 'store-unreachable', 'unreachable: why', 'do this. The daemon reconnects by itself.'],
] as const)(
  'the error %s is the condition %s, with the remedy of the error',
  async (errorCode, code, words, remedy) => {
    const { host } = await stopped()
    const error = new FlanneletteError(errorCode, 'why', { remedy: 'do this' })
    async function* watch(): AsyncGenerator<LeaseNews> {
      yield { type: 'disconnected', error }
    }
    const { status } = await started(host, {
      store: { ...remote(host), readNetworkConfig: () => Promise.reject(error), watch },
    })
    expect(status().conditions?.[0]).toMatchObject({ code, remedy })
    expect(outageInWords(status())).toBe(words)
    expect(host.log.messages('store-disconnected')).toEqual(['forwarding continues without the store: why; do this'])
  },
)

test('the log says that a directory serves one machine', async () => {
  const host = makeHost()
  await started(host, { store: { ...host.shared.open(), name: 'file:/run/store' } })
  expect(host.log.messages('store-connected')).toEqual([expect.stringContaining('one machine only')])
})

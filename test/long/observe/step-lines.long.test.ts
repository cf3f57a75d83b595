// `GET /trace?steps=N` on the socket of a real daemon.
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { whilePinging } from '../../support/compat/lab-script.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'

const NAME = 'steplines'
labUnderTest({ name: NAME, hosts: 2, pods: 1, family: 'ipv6' })

async function request(path: string): Promise<IncomingMessage> {
  const socketPath = `${hostFiles(NAME, 'host1').stateDirectory}/api.sock`
  return (await once(get({ socketPath, path }), 'response'))[0]
}

test('the answer ends after so many steps, has IPv6 addresses as text, and frees its reader', async () => {
  // More requests than the daemon has readers.
  for (let round = 0; round < 9; round++) {
    const response = await request('/trace?steps=25')
    const lines = (await whilePinging(NAME, text(response))).trimEnd().split('\n')
    expect([response.statusCode, lines.length]).toEqual([200, 25])
    expect(lines.map((line) => JSON.parse(line))).toContainEqual(
      expect.objectContaining({
        kind: 'lookup',
        destination: 'fd00:10:244:2::2',
        timeNs: expect.stringMatching(/^\d+$/),
      }),
    )
  }
})

test.each(['', '0', '1.5', '100001', 'all'])('steps=%s is refused with the range', async (steps) => {
  const response = await request(`/trace?steps=${steps}`)
  expect([response.statusCode, await text(response)]).toEqual([400, 'steps is a whole number from 1 to 100000\n'])
})

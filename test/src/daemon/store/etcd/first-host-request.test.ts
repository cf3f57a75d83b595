// How a request finds the first host among the members, with servers of HTTPS in their place.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { askFirstHost } from '../../../../../src/daemon/store/etcd/first-host-request.ts'
import { GATE_NAME, NOT_FIRST_HOST } from '../../../../../src/model/state/keeper-messages.ts'
import { clientOptions } from '../../../../../src/setup/etcd/client.ts'
import { storePaths } from '../../../../../src/setup/etcd/layout.ts'
import { certifyMember, createCa } from '../../../../../src/setup/logins/certificates.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const gate =
  (status: number, body = '') =>
  (response: ServerResponse) =>
    response.writeHead(status, { server: GATE_NAME }).end(body)

const MEMBERS = {
  first: gate(200, 'the answer'),
  further: gate(NOT_FIRST_HOST),
  busy: gate(429, 'too many'),
  refusing: gate(400, 'it is not valid'),
  old: (response: ServerResponse) => response.writeHead(404).end(),
  killed: (response: ServerResponse) => response.destroy(),
  silent: () => {},
}

async function ask(kinds: readonly (keyof typeof MEMBERS)[], silenceMs = 120_000): Promise<string> {
  const directory = temporaryDirectory()
  await createCa(directory)
  await certifyMember(directory, directory, ['127.0.0.1'])
  const { ca, memberChain, memberKey } = storePaths(directory)
  const [caPem, certPem, keyPem] = [ca, memberChain, memberKey].map((path) => readFileSync(path, 'utf8'))
  const endpoints: string[] = []
  for (const kind of kinds) {
    const server = createServer({ cert: certPem, key: keyPem }, (_, response) => MEMBERS[kind](response))
    onTestFinished(() => void server.close())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    endpoints.push(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)
  }
  return askFirstHost(clientOptions({ endpoints, caPem, certPem, keyPem }), '/login', '', { silenceMs })
}

test('the request passes the other members, whatever their state', async () => {
  expect(await ask(['further', 'old', 'killed', 'first'])).toBe('the answer')
})

test.each([
  [['further', 'old'], 'store-refused', /still runs flannelette 0\.12\.0/],
  [['refusing', 'first'], 'store-refused', /it is not valid/],
  [['old', 'killed'], 'store-unreadable', /does not answer/],
  [['busy'], 'store-unreadable', /too many/],
] as const)('the members %j give %s', async (kinds, code, message) => {
  const failure = { code, retryable: code === 'store-unreadable', message: expect.stringMatching(message) }
  await expect(ask(kinds)).rejects.toMatchObject(failure)
})

test('a first host that stays silent is given up', async () => {
  await expect(ask(['silent'], 50)).rejects.toMatchObject({ code: 'store-unreadable' })
})

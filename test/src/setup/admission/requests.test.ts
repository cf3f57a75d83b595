// The queue of logins at the keeper, and the commands that come between them.
import { expect, test } from 'vitest'
import { isLocked } from '../../../../src/base/file-lock.ts'
import { KEEPER_PATHS } from '../../../../src/model/state/keeper-messages.ts'
import type { RootConnection } from '../../../../src/setup/admission/register.ts'
import { KeeperRequests } from '../../../../src/setup/admission/requests.ts'
import { serialOfToken, writeToken } from '../../../../src/setup/admission/tokens.ts'
import { newKey } from '../../../../src/setup/logins/certificates.ts'
import { formatRequest } from '../../../../src/setup/logins/login-request.ts'
import { changeTrust, newTrust, revoke } from '../../../../src/setup/logins/trust.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test('logins leave the lock free after a second, and a token that ends in that pause admits no host', async () => {
  const { clock, etcd } = new MemoryNetwork()
  const secrets = { address: '192.0.2.1', port: 2479, rootPassword: 'secret' }
  const connection = { directory: temporaryDirectory(), secrets, calls: etcd } as unknown as RootConnection
  const token = { id: 'a', nonce: 'nonce', lifetimeMs: 0, expiresAtMs: null, invitee: null }
  await changeTrust(connection, () => newTrust(secrets, false))
  await writeToken(connection, token)
  const serial = serialOfToken(connection, token)
  const body = formatRequest({ name: 'db1', subnets: [], replaces: false }, newKey())
  const requests = new KeeperRequests(clock, () => {})

  await clock.advance(1000)
  const calls = etcd.asked.length
  const answer = requests.answer(connection, { path: KEEPER_PATHS.login, serial, body })
  await clock.advance(40)
  expect(etcd.asked).toHaveLength(calls)
  expect(await isLocked(`${connection.directory}/token.lock`)).toBe(false)

  await revoke(connection, serial)
  const { revision } = etcd
  expect(JSON.parse((await clock.finish(answer))!)).toEqual({ refusal: 'other', message: 'the token has ended' })
  expect(etcd.revision).toBe(revision)
})

// The requests to the keeper: the queue of logins with the commands that come between them, and the certificates of members.

import { X509Certificate } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isLocked } from '../../../../src/base/file-lock.ts'
import { KEEPER_PATHS } from '../../../../src/model/state/keeper-messages.ts'
import { formatMemberEntry, MEMBER_KEY_PREFIX } from '../../../../src/model/state/store-members.ts'
import type { RootConnection } from '../../../../src/setup/admission/register.ts'
import { KeeperRequests } from '../../../../src/setup/admission/requests.ts'
import { serialOfToken, writeToken } from '../../../../src/setup/admission/tokens.ts'
import { storePaths } from '../../../../src/setup/etcd/layout.ts'
import { certifyMember, createCa, hasName, newKey } from '../../../../src/setup/logins/certificates.ts'
import { formatRequest } from '../../../../src/setup/logins/login-request.ts'
import { keyIdOf, readMemberCertificate } from '../../../../src/setup/logins/member-login.ts'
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

test('certifies a new address only for a key that the CA has certified, and that a further member has', async () => {
  const newDirectory = (): string => {
    const directory = temporaryDirectory()
    mkdirSync(storePaths(directory).member)
    return directory
  }
  const certifiedBy = async (authority: string): Promise<X509Certificate> => {
    const target = newDirectory()
    await certifyMember(authority, target, ['192.0.2.2'])
    return readMemberCertificate(target)
  }
  const [directory, otherStore] = [newDirectory(), newDirectory()]
  await Promise.all([directory, otherStore].map(createCa))
  const [member, removed] = [await certifiedBy(directory), await certifiedBy(directory)]
  // Its entry stands for a member whose key has the same ID.
  const colliding = await certifiedBy(otherStore)
  const kvs = [member, colliding].map((certificate, index) => ({
    key: MEMBER_KEY_PREFIX + index,
    value: formatMemberEntry({
      url: 'https://192.0.2.2:2479',
      keyId: keyIdOf(certificate),
      isFirst: false,
      isLearner: false,
    }),
  }))
  const etcd = { kv: { range: async () => ({ header: { member_id: '1' }, kvs }) } }
  const calls = { call: (use: (client: object) => unknown) => use(etcd) }
  const connection = { directory, calls } as unknown as RootConnection
  const requests = new KeeperRequests(new MemoryNetwork().clock, () => {})
  const ask = (certificate: unknown) => {
    const body = JSON.stringify({ address: '192.0.2.3', certificate: String(certificate) })
    return requests.answer(connection, { path: KEEPER_PATHS.memberCertificate, serial: '7', body })
  }

  const signed = new X509Certificate((await ask(member))!)
  expect(signed.publicKey.equals(member.publicKey)).toBe(true)
  expect(hasName(signed, '192.0.2.3')).toBe(true)
  for (const other of [colliding, removed, 'no certificate']) expect(await ask(other)).toBeNull()
})

// The record that says which clients the members admit, and its copies on a member and on a node.
import { readFileSync, rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { KnownMembers, TRUST_KEY } from '../../../../src/model/state/store-members.ts'
import { writtenTrust } from '../../../../src/model/state/store-trust.ts'
import { sharedIdentity } from '../../../../src/setup/etcd/client-identity.ts'
import { storePaths } from '../../../../src/setup/etcd/layout.ts'
import { serialFor } from '../../../../src/setup/logins/authorities.ts'
import { certifyMember, createCa } from '../../../../src/setup/logins/certificates.ts'
import {
  changeTrust,
  installTrust,
  newTrust,
  readAppliedTrust,
  readTrustState,
  requireRevocationFile,
  revoke,
  trustedClients,
} from '../../../../src/setup/logins/trust.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const RECORD = { address: '192.0.2.1', port: 2479, rootPassword: 'secret' }
const TRUST = newTrust(RECORD, false)
const SERIALS = ['db1', 'db2'].map(serialFor)

async function storeWith(trust: typeof TRUST | null): Promise<StubEtcd> {
  const etcd = new StubEtcd(new VirtualClock())
  if (trust !== null) await changeTrust(etcd, () => trust)
  return etcd
}

test('a new trust never has the shared certificate, and a stored one keeps it', () => {
  const trust = newTrust({ ...RECORD, shared: { clientSeed: 'seed', joinPassword: 'join' } }, false)
  const sharedCertificate = sharedIdentity('seed').certPem
  expect(trustedClients(trust)).toBe(trust.authorities)
  expect(trustedClients({ ...trust, sharedCertificate })).toBe(trust.authorities + sharedCertificate)
})

test('two revocations at once both count, and a repetition writes nothing', async () => {
  const etcd = await storeWith(TRUST)
  await Promise.all(SERIALS.map((serial) => revoke(etcd, serial)))
  const state = await readTrustState(etcd)
  expect(state).toEqual({ trust: { ...TRUST, revoked: SERIALS }, revision: etcd.revision, members: [] })
  await revoke(etcd, SERIALS[0]!)
  expect(await readTrustState(etcd)).toEqual(state)
})

test.each([
  { version: 2 },
  { authorities: null },
  { tokenEpoch: 1 },
  { sharedCertificate: undefined },
  { revoked: undefined },
  { revoked: ['7g'] },
  { revoked: ['abc'] },
  { restarts: '1' },
  { revokedAtRestart: null },
])('a record with %o is neither used nor overwritten', async (damage) => {
  const etcd = await storeWith(null)
  etcd.put(TRUST_KEY, JSON.stringify({ ...writtenTrust(TRUST), ...damage }))
  await expect(changeTrust(etcd, () => TRUST)).rejects.toMatchObject({ code: 'store-unreadable' })
  expect(etcd.count('commit')).toBe(0)
})

test('a member that has lost its list of revoked certificates gets the same ones back', async () => {
  const directory = temporaryDirectory()
  const { trustedClients: trusted, revokedClients } = storePaths(directory)
  await createCa(directory)
  await certifyMember(directory, directory, [RECORD.address])
  expect(readAppliedTrust(directory)).toBeNull()
  const trust = { ...TRUST, revoked: SERIALS }
  await installTrust(directory, trust)
  expect([readAppliedTrust(directory), readFileSync(trusted, 'utf8')]).toEqual([trust, trust.authorities])
  const listed = () => SERIALS.filter((serial) => readFileSync(revokedClients).includes(serial, 'hex'))
  expect(listed()).toEqual(SERIALS)
  rmSync(revokedClients)
  await requireRevocationFile(directory)
  expect(listed()).toEqual(SERIALS)
})

test("a node's copy outlasts a change of the members", () => {
  const known = new KnownMembers(temporaryDirectory())
  const trust = { ...TRUST, revoked: SERIALS, isInviteOnly: true }
  known.write({ trust })
  known.write({ members: ['https://192.0.2.2:2479'] })
  expect(known.read().trust).toEqual(trust)
})

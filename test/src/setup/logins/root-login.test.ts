// Root's login to the member of this host, when a call with it has failed.
import { expect, test } from 'vitest'
import { sharedIdentity } from '../../../../src/setup/etcd/client-identity.ts'
import { writeStoreRecord } from '../../../../src/setup/etcd/layout.ts'
import { rootIdentity } from '../../../../src/setup/logins/authorities.ts'
import { createCa } from '../../../../src/setup/logins/certificates.ts'
import { rootOptions } from '../../../../src/setup/logins/root-login.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const RECORD = { address: '192.0.2.1', port: 2479, rootPassword: 'secret' }

test('a call is repeated once if the shared certificate was retired meanwhile', async () => {
  const directory = temporaryDirectory()
  await createCa(directory)
  writeStoreRecord(directory, { ...RECORD, shared: { clientSeed: 'seed', joinPassword: 'join' } })
  const options = rootOptions(directory)
  expect(options.pem!.cert).toBe(sharedIdentity('seed').certPem)
  expect(await options.recover!(options)).toBeNull()

  writeStoreRecord(directory, RECORD)
  const pem = await options.recover!(options)
  expect(pem!.cert).toBe(rootIdentity(RECORD).certPem)
  expect(await options.recover!({ ...options, pem: pem! })).toBeNull()
})

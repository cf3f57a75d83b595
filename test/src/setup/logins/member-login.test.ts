// The password of a member, whose certificate every node can see.
import { generateKeyPairSync, type X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { storePaths } from '../../../../src/setup/etcd/layout.ts'
import { memberPassword } from '../../../../src/setup/logins/member-login.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
const newMember = () => ({ publicKey: newKeys().publicKey }) as X509Certificate

function newStore(): string {
  const directory = temporaryDirectory()
  writeFileSync(storePaths(directory).caKey, newKeys().privateKey.export({ type: 'pkcs8', format: 'pem' }))
  return directory
}

test('it has 128 bits, and depends on the private key of the CA and on the key of the member', () => {
  const store = newStore()
  const member = newMember()
  const password = memberPassword(store, member)
  expect(password).toMatch(/^[\da-f]{32}$/)
  expect(memberPassword(newStore(), member)).not.toBe(password)
  expect(memberPassword(store, newMember())).not.toBe(password)
})

// The checks that tokens and logins stay valid: this build derives the same secrets from the store's record. No check reads a clock.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { expect } from 'vitest'
import { invitedUser } from '../../../src/config/invited-user.ts'
import { TRUST_KEY } from '../../../src/model/state/store-members.ts'
import { trustIn } from '../../../src/model/state/store-trust.ts'
import { seedOf } from '../../../src/setup/admission/tokens.ts'
import { readStoreRecord } from '../../../src/setup/etcd/layout.ts'
import { FLANNELD_FOLDER } from '../../../src/setup/hosts/invite-flanneld.ts'
import { authorityCertificates } from '../../../src/setup/logins/authorities.ts'
import { hostPassword, readHostRecords, serialOf } from '../../../src/setup/logins/host-record.ts'
import { publicKeyText } from '../../../src/setup/logins/login-request.ts'
import { identityOfToken } from '../../../src/setup/logins/redeem-token.ts'
import { type AdmissionToken, parseToken, pinOf, tokenLogin } from '../../../src/setup/logins/token.ts'
import { parseTokenRecord, TOKENS_PREFIX } from '../../../src/setup/logins/token-record.ts'
import type { Files, FormatCheck } from './format-check.ts'
import { expectOutdated, storeWith } from './stored-by-network.ts'

export const LOGIN_CHECKS = {
  token: async (files, directory) => {
    const token = parseToken(files.token!)
    expect(token.pin).toBe(pinOf(files['ca.pem']!))
    await ('signature' in token ? expectAdmitting(files, directory) : expectOutdated(files.token!))
  },
  'login of a flanneld': async (files, directory) => {
    const record = readStoreRecord(directory)
    const [host] = await readHostRecords(storeWith(files).etcd)
    expect(host).toMatchObject({ flanneld: '192.0.2.14', key: publicKeyText(files['client.key']!) })
    expect(files['flanneld.env']!.split('\n')).toEqual(
      expect.arrayContaining([
        `FLANNELD_ETCD_KEYFILE=${FLANNELD_FOLDER}/client.key`,
        `FLANNELD_ETCD_USERNAME=${invitedUser(host!)}`,
        `FLANNELD_ETCD_PASSWORD=${hostPassword(host!, record.rootPassword)}`,
      ]),
    )
    const certificate = new X509Certificate(files['client.pem']!)
    expect(certificate.checkPrivateKey(createPrivateKey(files['client.key']!))).toBe(true)
    // With another serial number, `remove-node` would not revoke the certificate.
    expect(certificate.serialNumber.toLowerCase()).toBe(serialOf(host!))
    expectSigned(files['client.pem']!, authorityCertificates(record, 'any epoch'))
  },
} satisfies Record<string, FormatCheck>

/** The sample has two tokens of version 3: one for any host, and the invitation of `db1`. */
function expectAdmitting(files: Files, directory: string): void {
  const secrets = readStoreRecord(directory)
  const keys: Files = JSON.parse(files['etcd.json']!)
  const { authorities, tokenEpoch } = trustIn(JSON.parse(keys[TRUST_KEY]!))!
  const tokens = [files.token!, files.invitation!].map((text) => parseToken(text) as AdmissionToken)
  expect(tokens.map(({ seed }) => tokenLogin(seed))).toEqual(JSON.parse(files['logins.json']!))
  const invitees = tokens.map((token) => {
    const record = parseTokenRecord(keys[TOKENS_PREFIX + tokenLogin(token.seed).id]!)!
    expect(token).toMatchObject({ seed: seedOf({ secrets }, record), expiresAtMs: record.expiresAtMs })
    const { certPem } = identityOfToken(token)
    expectSigned(certPem, authorities)
    expectSigned(certPem, authorityCertificates(secrets, tokenEpoch))
    return record.invitee?.name
  })
  expect(invitees).toEqual([undefined, 'db1'])
}

function expectSigned(certPem: string, authoritiesPem: string): void {
  const certificate = new X509Certificate(certPem)
  const authorities = authoritiesPem.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem))
  const signers = authorities.filter(({ publicKey }) => certificate.verify(publicKey))
  expect(signers.map(({ subject }) => subject)).toEqual([certificate.issuer])
}

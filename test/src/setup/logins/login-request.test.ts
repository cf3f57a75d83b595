// The request of a host for its login, and the answer of the first host. All holders of a token can read and write both.
import { createPublicKey, generateKeyPairSync } from 'node:crypto'
import { expect, test } from 'vitest'
import type { KeyValue } from '../../../../src/daemon/store/etcd/calls.ts'
import { toWritten } from '../../../../src/model/state/state-directory.ts'
import { hostCertificate, serialFor } from '../../../../src/setup/logins/authorities.ts'
import { newKey } from '../../../../src/setup/logins/certificates.ts'
import {
  type Application,
  formatAnswer,
  formatRequest,
  LoginRefusedError,
  parseAnswer,
  parseRequest,
  publicKeyText,
  requestPath,
} from '../../../../src/setup/logins/login-request.ts'
import { signCa } from '../../../../src/setup/logins/x509.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { hostLease, prefixes } from '../../../support/host/peer-lease.ts'

const USER = 'token-1f'
const [KEY, OTHER_KEY, CA_KEY] = [newKey(), newKey(), newKey()]
const CA = await signCa('test', CA_KEY)
const APPLICATION = { name: 'db1', subnets: prefixes('10.244.1.0/24', 'fd00:1::/64'), replaces: false }
const LOGIN = {
  username: 'flannelette-host-db1@10.244.1.0-24',
  password: 'ab'.repeat(16),
  certPem: hostCertificate({ rootPassword: 'secret' }, createPublicKey(KEY), serialFor('db1')),
}
const ANSWER = formatAnswer(LOGIN, CA_KEY)

function requestWith(change: Partial<Application> = {}, keyPem = KEY): KeyValue {
  const value = formatRequest({ ...APPLICATION, ...change }, USER, keyPem)
  return { key: requestPath(USER, publicKeyText(keyPem)), value } as KeyValue
}

const altered = (text: string, change: object) => JSON.stringify({ ...JSON.parse(text), ...change })

test('the first host reads what a host asks for', () => {
  const applicant = { ...APPLICATION, replaces: true, key: publicKeyText(KEY), peers: [] }
  expect(parseRequest(requestWith({ replaces: true }))).toEqual({ user: USER, applicant })
})

test('a request carries the peers of a lost store, without a name that no host can have', () => {
  const peers = ['db2', 'two words'].map((name, index) => ({ lease: hostLease(index + 2), name }))
  const read = parseRequest(requestWith({ peers }))!.applicant.peers!
  expect(read.map(({ lease }) => toWritten(lease))).toEqual(peers.map(({ lease }) => toWritten(lease)))
  expect(read.map(({ name }) => name)).toEqual(['db2', null])
})

const REQUEST = requestWith()
const withValue = (value: string) => ({ ...REQUEST, value })
const { privateKey: OF_OTHER_CURVE } = generateKeyPairSync('ec', { namedCurve: 'secp384r1' })

test.each([
  ['a changed request', withValue(REQUEST.value.replace('db1', 'db2'))],
  ['a request without its signature', withValue(altered(REQUEST.value, { signature: undefined }))],
  ['a request of a newer version', withValue(altered(REQUEST.value, { version: 2 }))],
  ['a request that is cut off', withValue(altered(REQUEST.value, { request: '{' }))],
  ["a request in the place of another host's", withValue(requestWith({}, OTHER_KEY).value)],
  ['a request that names another user than its place', withValue(formatRequest(APPLICATION, 'node', KEY))],
  ['a name that no host can have', requestWith({ name: '../members' })],
  ['a key of another curve', requestWith({}, OF_OTHER_CURVE.export({ type: 'pkcs8', format: 'pem' }).toString())],
  ['an answer', withValue(ANSWER)],
  ['an empty value', withValue('')],
])('the first host ignores %s', (_, pair) => {
  expect(parseRequest(pair)).toBeNull()
})

test('only the key of the host opens the password', () => {
  expect(ANSWER).not.toContain(LOGIN.password)
  expect(parseAnswer(ANSWER, KEY, CA)).toEqual(LOGIN)
  const certificate = hostCertificate({ rootPassword: 'secret' }, createPublicKey(OTHER_KEY), serialFor('db1'))
  const opened = parseAnswer(altered(ANSWER, { certificate }), OTHER_KEY, CA)!
  expect(opened.password).not.toBe(LOGIN.password)
})

test.each([
  ['its own request', REQUEST.value, KEY],
  ['an answer for another key', ANSWER, OTHER_KEY],
  ['an answer of a newer version', altered(ANSWER, { version: 2 }), KEY],
  ['a damaged certificate', altered(ANSWER, { certificate: 'none' }), KEY],
  ['an answer without a password', altered(ANSWER, { sealed: undefined }), KEY],
  ['a user that is no host', altered(ANSWER, { username: "root'\nMORE='1" }), KEY],
])('a host does not take %s for its login', (_, text, keyPem) => {
  expect(parseAnswer(text, keyPem, CA)).toBeNull()
})

function refusalIn(text: string): unknown {
  try {
    return parseAnswer(text, KEY, CA)
  } catch (error) {
    return error
  }
}

const REFUSAL = formatAnswer(new LoginRefusedError('out-of-subnets', 'all are taken'), CA_KEY)

test('a refusal reaches the host with its code', () => {
  expect(refusalIn(REFUSAL)).toMatchObject({ code: 'out-of-subnets', message: 'all are taken' })
})

test.each(['newer-reason', 'constructor'])(
  'the refusal %s brings neither commands nor control characters',
  (refusal) => {
    const error = refusalIn(altered(REFUSAL, { refusal, message: 'no\x1b[2J', remedy: 'reboot' })) as LoginRefusedError
    expect(error).toMatchObject({ reason: 'other', message: expect.not.stringContaining('\x1b') })
    expect(commandsOfSteps(error)).toEqual(['flannelette doctor'])
  },
)

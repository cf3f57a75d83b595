// The request of a host for its login, and the answer of the first host.
import { createPublicKey, generateKeyPairSync, sign } from 'node:crypto'
import { expect, test } from 'vitest'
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
} from '../../../../src/setup/logins/login-request.ts'
import { commandsOfSteps } from '../../../support/commands/remedy-steps.ts'
import { hostLease, prefixes } from '../../../support/host/peer-lease.ts'

const [KEY, OTHER_KEY] = [newKey(), newKey()]
const APPLICATION = { name: 'db1', subnets: prefixes('10.244.1.0/24', 'fd00:1::/64'), replaces: false }
const LOGIN = {
  username: 'flannelette-host-db1@10.244.1.0-24',
  password: 'ab'.repeat(16),
  certPem: hostCertificate({ rootPassword: 'secret' }, createPublicKey(KEY), serialFor('db1')),
}
const ANSWER = formatAnswer(LOGIN)

function requestWith(change: Partial<Application> = {}, keyPem = KEY): string {
  return formatRequest({ ...APPLICATION, ...change }, keyPem)
}

function signed(fields: object): string {
  const request = JSON.stringify(fields)
  return JSON.stringify({ request, signature: sign('sha256', Buffer.from(request), KEY).toString('base64') })
}

const altered = (text: string, change: object) => JSON.stringify({ ...JSON.parse(text), ...change })

test('the first host reads what a host asks for', () => {
  const applicant = { ...APPLICATION, replaces: true, key: publicKeyText(KEY), peers: [] }
  expect(parseRequest(requestWith({ replaces: true }))).toEqual(applicant)
})

test('a request carries the peers of a lost store, without a name that no host can have', () => {
  const peers = ['db2', 'two words'].map((name, index) => ({ lease: hostLease(index + 2), name }))
  const read = parseRequest(requestWith({ peers }))!.peers!
  expect(read.map(({ lease }) => toWritten(lease))).toEqual(peers.map(({ lease }) => toWritten(lease)))
  expect(read.map(({ name }) => name)).toEqual(['db2', null])
})

const REQUEST = requestWith()
const { privateKey: OF_OTHER_CURVE } = generateKeyPairSync('ec', { namedCurve: 'secp384r1' })
const withKey = (key: unknown) => signed({ ...APPLICATION, subnets: [], peers: [], key })
const AT_INFINITY = Buffer.from('3019301306072a8648ce3d020106082a8648ce3d03010703020000', 'hex').toString('base64')
/** Base64 ignores the low bits of the last digit. */
const RESPELLED = publicKeyText(KEY).replace(/.(?===)/, (digit) => String.fromCharCode(digit.charCodeAt(0) + 1))

test.each([
  ['a changed request', REQUEST.replace('db1', 'db2')],
  ['a request without its signature', altered(REQUEST, { signature: undefined })],
  ['a request that is cut off', altered(REQUEST, { request: '{' })],
  ['the key of another host', REQUEST.replace(publicKeyText(KEY), publicKeyText(OTHER_KEY))],
  ['a key that is padded', withKey(`${publicKeyText(KEY)}\n\n`)],
  ['a second text of a key', withKey(RESPELLED)],
  ['a key in a list', withKey([publicKeyText(KEY)])],
  ['the point at infinity', withKey(AT_INFINITY)],
  ['a point that is not on the curve', withKey(`${publicKeyText(KEY).slice(0, 36)}${'A'.repeat(86)}==`)],
  ['a name that no host can have', requestWith({ name: '../members' })],
  ['a key of another curve', requestWith({}, OF_OTHER_CURVE.export({ type: 'pkcs8', format: 'pem' }).toString())],
  ['an answer', ANSWER],
  ['an empty text', ''],
])('the first host refuses %s', (_, text) => {
  expect(parseRequest(text)).toBeNull()
})

test('the host reads its login', () => {
  expect(parseAnswer(ANSWER)).toEqual(LOGIN)
})

test.each([
  ['an empty text', ''],
  ['an answer without a certificate', altered(ANSWER, { certPem: undefined })],
  ['a password that would end its line', altered(ANSWER, { password: "a'\nMORE='1" })],
  ['a user that is no host', altered(ANSWER, { username: "root'\nMORE='1" })],
])('a host does not take %s for its login', (_, text) => {
  expect(() => parseAnswer(text)).toThrow(LoginRefusedError)
})

function refusalIn(text: string): unknown {
  try {
    return parseAnswer(text)
  } catch (error) {
    return error
  }
}

const REFUSAL = formatAnswer(new LoginRefusedError('out-of-subnets', 'all are taken'))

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

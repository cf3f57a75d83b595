// Errors of etcd, gRPC and TLS as messages for operators.
import { expect, test } from 'vitest'
import { etcdOptions } from '../../../../../src/config/etcd-options.ts'
import { failureOf, storeError } from '../../../../../src/daemon/store/etcd/failure.ts'
import { flagValues } from '../../../../support/commands/operator-input.ts'
import { commandsOfSteps, remedyMatching } from '../../../../support/commands/remedy-steps.ts'

const optionsOf = (flags: Readonly<Record<string, string>>) => etcdOptions(flagValues(flags))

const OPTIONS = optionsOf({ 'etcd-endpoints': 'https://a:1', 'etcd-prefix': '/x' })

test('a handshake that fails is reported by its reason alone, the same in every process', () => {
  const words = (thread: string) =>
    `14 UNAVAILABLE: No connection established. Last error: ${thread}:error:0A000412:SSL routines:ssl3_read_bytes:sslv3 alert bad certificate:../deps/openssl/openssl/ssl/record/rec_layer_s3.c:1601:SSL alert number 42\n. Resolution note: `
  const failures = ['80ECA251C67F0000', '807CCB82707F0000'].map((thread) =>
    failureOf(new Error(words(thread)), 'https://a:1', OPTIONS),
  )
  expect(failures[0]).toEqual(failures[1])
  expect(storeError(failures, null)).toMatchObject({
    message: 'etcd refuses access (https://a:1: no TLS connection: sslv3 alert bad certificate)',
    remedy: remedyMatching('--etcd-certfile and --etcd-keyfile'),
  })
})

test('a certificate that is not trusted is named as the reason', () => {
  const error = new Error(
    '14 UNAVAILABLE: No connection established. Last error: self-signed certificate. Resolution note: ',
  )
  expect(failureOf(error, 'https://a:1', OPTIONS).why).toBe('no TLS connection: self-signed certificate')
})

test.each([
  ['self-signed certificate in certificate chain', 'flannelette join a:1 --token TOKEN --same-host'],
  ['sslv3 alert bad certificate', 'flannelette join a:1 --token TOKEN --same-host'],
  ['the address a is not among the names of the certificate', 'flannelette join ADDRESS'],
])('a host that has joined gets the remedy for "%s"', (reason, command) => {
  const error = new Error(`14 UNAVAILABLE: No connection established. Last error: ${reason}. Resolution note: `)
  expect(commandsOfSteps(failureOf(error, 'https://a:1', { ...OPTIONS, setupRole: 'joined' }))).toContain(command)
})

test('endpoints that fail are named in one order, whichever was asked first', () => {
  const options = optionsOf({ 'etcd-endpoints': 'http://a:1,http://b:2', 'etcd-prefix': '/x' })
  const failures = ['http://b:2', 'http://a:1'].map((endpoint) =>
    failureOf(new Error('14 UNAVAILABLE: connect ECONNREFUSED'), endpoint, options),
  )
  const message = 'etcd cannot be reached (http://a:1: connection refused; http://b:2: connection refused)'
  expect(storeError(failures, null).message).toBe(message)
  expect(storeError(failures.toReversed(), null).message).toBe(message)
})

test.each([
  ['No connection established. Last error: null. Resolution note: ', 'it closed the connection'],
  ['connect ECONNREFUSED', 'connection refused'],
])('%j is one line with a reason, and with the endpoint once', (text, why) => {
  const { oneLine } = storeError([failureOf(new Error(`14 UNAVAILABLE: ${text}`), 'https://a:1', OPTIONS)], null)
  expect(oneLine).toContain(`(https://a:1: ${why})`)
  expect(oneLine.match(/a:1/g)).toHaveLength(1)
})

test.each(['Connection dropped', 'read ECONNRESET'])(
  '%j suggests another scheme only before the first answer',
  (text) => {
    const remedy = (hasAnswered: boolean) =>
      failureOf(new Error(`14 UNAVAILABLE: ${text}`), 'http://a:1', OPTIONS, hasAnswered).remedy
    expect(remedy(false)).toContain('TLS')
    expect(remedy(true)).toMatch(/^(?!.*TLS).*firewall/)
  },
)

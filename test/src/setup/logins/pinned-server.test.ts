// The advice of `join` for a store that it cannot reach.
import { expect, test } from 'vitest'
import { FIRST_HOST, stepsOf } from '../../../../src/base/remedy.ts'
import { contactError } from '../../../../src/setup/logins/pinned-server.ts'

test.each(['ETIMEDOUT', 'EHOSTUNREACH'])('after %s, the first step is doctor on the first host', (code) => {
  const target = { host: '192.0.2.1', port: 2479, cert: '', key: '' }
  const { remedy } = contactError('192.0.2.1:2479', target, code, new Error(code))
  expect(stepsOf(remedy)[0]).toMatchObject({ command: 'flannelette doctor', host: FIRST_HOST })
})

// How long a host waits for its login. With a limit of 0, each read of the request is a whole period.
import { expect, test } from 'vitest'
import { HOST_RECORDS_PREFIX } from '../../../../src/config/invited-user.ts'
import { awaitAnswer } from '../../../../src/setup/logins/request-login.ts'
import { stubStore } from '../../../support/etcd/stub-etcd.ts'

const KEY = '/requests/own'

/** @param writes the key that the store gets after each read of the request; `KEY` stands for the answer */
function waitDuring(...writes: string[]): Promise<string> {
  const { etcd } = stubStore()
  etcd.put(`${HOST_RECORDS_PREFIX}earlier`, 'record')
  const readAnswer = (text: string) => {
    const key = writes.shift()
    if (key !== undefined) etcd.put(key, 'answer')
    // The first host writes the record of a host before its answer.
    if (key === KEY) etcd.put(`${HOST_RECORDS_PREFIX}own`, 'record')
    return text === 'answer' ? text : null
  }
  return awaitAnswer(etcd, { key: KEY, value: 'request', readAnswer }, { timeoutMs: 0 })
}

const admissions = (...names: string[]) => names.map((name) => HOST_RECORDS_PREFIX + name)

test('a host waits beyond its limit while the first host admits others', async () => {
  expect(await waitDuring(...admissions('a', 'b', 'c'), KEY)).toBe('answer')
})

test.each([
  ['does nothing', []],
  ['stops after some admissions', [...admissions('a', 'b'), '/requests/other', KEY]],
  ['only gets more requests', ['/requests/other', KEY]],
])('a host gives up if the first host %s', async (_name, writes) => {
  await expect(waitDuring(...writes)).rejects.toMatchObject({ code: 'setup-timeout' })
})

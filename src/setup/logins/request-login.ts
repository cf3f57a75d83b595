// The side of the host in the exchange of login-request.ts.
import { FlanneletteError } from '../../base/errors.ts'
import { formatSpan } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { CHECK_KEEPER } from '../../model/status/setup-remedies.ts'
import { readTlsMaterial, retrying, withCalls } from '../etcd/client.ts'
import {
  type Application,
  formatRequest,
  type GrantedLogin,
  parseAnswer,
  publicKeyText,
  requestPath,
} from './login-request.ts'

interface Patience {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/**
 * Resolves with the login for that key. The request stays in the store until `deleteRequest`.
 * @param asker the login of a token, or one of 0.11.0
 * @throws LoginRefusedError; FlanneletteError `setup-timeout`, `interrupted`, and those of the store
 */
export function requestLogin(
  asker: EtcdOptions,
  application: Application,
  keyPem: string,
  { timeoutMs, signal }: Patience,
): Promise<GrantedLogin> {
  const range = { from: requestPath(asker.username!, publicKeyText(keyPem)), to: null }
  const puts = [{ key: range.from, value: formatRequest(application, asker.username!, keyPem), leaseId: null }]
  const caPem = readTlsMaterial(asker).ca!
  let isWritten = false
  return withCalls(asker, (calls) =>
    retrying(timeoutMs, signal, async () => {
      if (!isWritten) await calls.commit({ when: [], puts, readOtherwise: range })
      const [pair] = (await calls.range(range)).pairs
      isWritten = pair !== undefined
      const login = parseAnswer(pair?.value ?? '', keyPem, caPem)
      if (login !== null) return login
      const message = `the first host has not given this host a login within ${formatSpan(timeoutMs)}`
      throw new FlanneletteError('setup-timeout', message, { remedy: CHECK_KEEPER, retryable: true })
    }),
  )
}

/** @throws FlanneletteError of the store */
export async function deleteRequest(asker: EtcdOptions, keyPem: string): Promise<void> {
  const range = { from: requestPath(asker.username!, publicKeyText(keyPem)), to: null }
  await withCalls(asker, (calls) => calls.commit({ when: [], deletes: [range.from], readOtherwise: range }))
}

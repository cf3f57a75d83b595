// The side of the host in the exchange of login-request.ts.

import { systemClock } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { retrying } from '../../base/poll.ts'
import { formatSpan } from '../../base/text.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { HOST_RECORDS_PREFIX } from '../../config/invited-user.ts'
import { type EtcdCalls, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { CHECK_KEEPER } from '../../model/status/setup-remedies.ts'
import { readTlsMaterial, withCalls } from '../etcd/client.ts'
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

interface Request<T> {
  readonly key: string
  readonly value: string
  /** Returns `null` for anything but an answer. */
  readonly readAnswer: (text: string) => T | null
}

/**
 * Resolves with the login for that key. The request stays in the store until `deleteRequest`.
 * @param asker the login of a token
 * @throws LoginRefusedError; FlanneletteError `setup-timeout`, `interrupted`, and those of the store
 */
export function requestLogin(
  asker: EtcdOptions,
  application: Application,
  keyPem: string,
  patience: Patience,
): Promise<GrantedLogin> {
  const key = requestPath(asker.username!, publicKeyText(keyPem))
  const value = formatRequest(application, asker.username!, keyPem)
  const caPem = readTlsMaterial(asker).ca!
  const readAnswer = (text: string) => parseAnswer(text, keyPem, caPem)
  return withCalls(asker, (calls) => awaitAnswer(calls, { key, value, readAnswer }, patience))
}

/**
 * Writes the request, and waits for its answer. The first host admits one host after the other, so the wait goes on for as long as it
 * has admitted another host within each `timeoutMs`.
 */
export async function awaitAnswer<T>(
  calls: EtcdCalls,
  { key, value, readAnswer }: Request<T>,
  { timeoutMs, signal }: Patience,
): Promise<T> {
  const range = { from: key, to: null }
  let isWritten = false
  /** The revision of the store at the first read of this period. */
  let since: number | undefined
  const ask = async (): Promise<T> => {
    if (!isWritten) await calls.commit({ when: [], puts: [{ key, value, leaseId: null }], readOtherwise: range })
    const { pairs, revision } = await calls.range(range)
    isWritten = pairs.length > 0
    since ??= revision
    const answer = readAnswer(pairs[0]?.value ?? '')
    if (answer !== null) return answer
    const message = `the first host has not given this host a login within ${formatSpan(timeoutMs)}`
    throw new FlanneletteError('setup-timeout', message, { remedy: CHECK_KEEPER, retryable: true })
  }
  for (; ; since = undefined) {
    try {
      return await retrying({ clock: systemClock(), signal }, timeoutMs, ask)
    } catch (error) {
      const isLate = error instanceof FlanneletteError && error.retryable
      if (!isLate || since === undefined || !(await hasAdmittedAfter(calls, since))) throw error
    }
  }
}

async function hasAdmittedAfter(calls: EtcdCalls, revision: number): Promise<boolean> {
  const { pairs } = await calls.range({ ...keysUnder(HOST_RECORDS_PREFIX), minModRevision: revision + 1, limit: 1 })
  return pairs.length > 0
}

/** @throws FlanneletteError of the store */
export async function deleteRequest(asker: EtcdOptions, keyPem: string): Promise<void> {
  const range = { from: requestPath(asker.username!, publicKeyText(keyPem)), to: null }
  await withCalls(asker, (calls) => calls.commit({ when: [], deletes: [range.from], readOtherwise: range }))
}

// Calls to etcd that set up a network, and what a node needs to use it.
import type { Etcd3 } from 'etcd3'
import { FlanneletteError } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { type EtcdCalls, inBytes } from '../../daemon/store/etcd/calls.ts'
import { EtcdConnection } from '../../daemon/store/etcd/connection.ts'
import { decisiveError, type EtcdFailure, failureOf, storeError } from '../../daemon/store/etcd/failure.ts'
import type { ClientIdentity } from './client-identity.ts'

export { readTlsMaterial, type TlsMaterial } from '../../daemon/store/etcd/credentials.ts'
export { isPermissionDenied, isWrongPassword } from '../../daemon/store/etcd/failure.ts'
export { otherEndpoints } from './member-keys.ts'

/** The values of a node's `--etcd-*` flags. The prefix is the default. */
export interface NodeAccess extends ClientIdentity {
  readonly endpoints: readonly string[]
  readonly caPem: string
  readonly username: string
  readonly password: string
}

export type Login = Pick<NodeAccess, 'username' | 'password'>

export type StoreCalls = EtcdCalls & Pick<EtcdConnection, 'call'>

/** flanneld's default, so that it needs no flag for it. */
export const NETWORK_PREFIX = '/coreos.com/network'

export function clientOptions(access: Omit<NodeAccess, 'username' | 'password'> & Partial<NodeAccess>): EtcdOptions {
  const { endpoints, caPem, certPem, keyPem, username = null, password = null } = access
  const pem = { ca: caPem, cert: certPem, key: keyPem }
  return { endpoints, prefix: NETWORK_PREFIX, keyFile: null, certFile: null, caFile: null, pem, username, password }
}

/**
 * Makes calls over one connection. If its endpoint fails, `perform` runs again at the next.
 * @throws FlanneletteError `store-refused`, `store-unreadable`, with the error of etcd as its cause
 */
export async function withEtcd<T>(options: EtcdOptions, perform: (etcd: Etcd3) => Promise<T>): Promise<T> {
  const { EtcdClient } = await import('../../daemon/store/etcd/client.ts')
  const failures: EtcdFailure[] = []
  const errors: unknown[] = []
  for (const endpoint of options.endpoints) {
    const client = new EtcdClient(endpoint, options)
    try {
      return await client.call(perform)
    } catch (error) {
      if (error instanceof FlanneletteError) throw error
      errors.push(error)
      const failure = failureOf(error, endpoint, options)
      failures.push(failure)
      if (!failure.tryNext) throw storeError(failures, error)
    } finally {
      client.close()
    }
  }
  throw storeError(failures, decisiveError(errors))
}

/** Makes the calls of the daemon's store, which work on text. @throws FlanneletteError `store-refused`, `store-unreadable` */
export async function withCalls<T>(options: EtcdOptions, perform: (calls: StoreCalls) => Promise<T>): Promise<T> {
  const connection = new EtcdConnection(options, silentLog)
  try {
    return await perform(connection)
  } finally {
    connection.close()
  }
}

/** @throws FlanneletteError `interrupted` after the signal has fired */
export function refuseInterrupted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new FlanneletteError('interrupted', 'interrupted while waiting for etcd')
}

/**
 * Writes the network config unless etcd has one, and returns the one in force. A user who may only read it can call this too.
 * @throws FlanneletteError `store-refused`, `store-unreadable`
 */
export async function putConfigIfAbsent(etcd: EtcdOptions, config: string): Promise<string> {
  const name = keyUnder(etcd.prefix, 'config')
  const key = { from: inBytes(name), to: null }
  return withCalls(etcd, async (calls) => {
    const [existing] = (await calls.range(key)).pairs
    if (existing !== undefined) return existing.value
    const puts = [{ key: key.from, value: config, leaseId: null }]
    const { pairs } = await calls
      .commit({ when: [{ ...key, version: 0 }], puts, readOtherwise: key })
      .catch((cause: unknown) => {
        if (!(cause instanceof FlanneletteError) || cause.code !== 'store-refused') throw cause
        const remedy = 'Write the config as an etcd user with write access to that key, then repeat this command.'
        throw new FlanneletteError('store-refused', `cannot write ${name}: ${cause.message}`, { remedy, cause })
      })
    return pairs[0]?.value ?? config
  })
}

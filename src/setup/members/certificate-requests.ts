// How a further member with a new address gets a certificate for it. The other members refuse it until then, but still serve
// it as a client: it writes a request under a key that only the role `root` may write, and the first host replaces the
// request by the certificate. No private key travels.

import type { Etcd3 } from 'etcd3'
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { retrying, type Waiter } from '../../base/poll.ts'
import { FIRST_HOST, sh, step } from '../../base/remedy.ts'
import type { EtcdOptions } from '../../config/etcd-options.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { withEtcd } from '../etcd/client.ts'
import {
  certificateRequest,
  installCertificate,
  isCertifiable,
  LOOPBACK_NAMES,
  signRequest,
} from '../logins/certificates.ts'
import { keyIdOf, readMemberCertificate } from '../logins/member-login.ts'

const PREFIX = '/flannelette/certificate-requests/'
const VERSION = 1
/** Several rounds of the first host's keeper. */
const RESPONSE_MS = 30_000

/** Gives the member in `directory` a certificate for the address. @throws FlanneletteError `store-unreadable`, `interrupted` */
export async function requestCertificate(
  directory: string,
  login: EtcdOptions,
  address: string,
  waiter: Waiter,
): Promise<void> {
  const key = Buffer.from(PREFIX + keyIdOf(readMemberCertificate(directory)))
  const value = Buffer.from(JSON.stringify({ version: VERSION, address, request: await certificateRequest(directory) }))
  await withEtcd(login, async ({ kv }) => {
    await kv.put({ key, value })
    const certificate = await retrying(waiter, RESPONSE_MS, async () => {
      const response = parseJsonObject((await kv.range({ key })).kvs[0]?.value.toString() ?? '')
      if (response?.address === address && typeof response.certificate === 'string') return response.certificate
      const remedy = step(
        'Check the service that signs certificates.',
        sh`systemctl status flannelette-etcd-keeper`,
        FIRST_HOST,
      )
      const message = `the first host has not signed a certificate for ${address}`
      throw new FlanneletteError('store-unreadable', message, { remedy, retryable: true })
    })
    installCertificate(directory, certificate)
    await kv.deleteRange({ key })
  })
}

/** Answers all requests. Returns their addresses. @param directory the store of the first host */
export async function signRequests({ kv }: Etcd3, directory: string): Promise<string[]> {
  const { from, to } = keysUnder(PREFIX)
  const { kvs } = await kv.range({ key: Buffer.from(from), range_end: Buffer.from(to!) })
  const signed: string[] = []
  for (const { key, value } of kvs) {
    const { version, address, request } = parseJsonObject(value.toString()) ?? {}
    if (version !== VERSION || typeof request !== 'string' || typeof address !== 'string') continue
    if (!isCertifiable(address)) continue
    const certificate = await signRequest(directory, request, [address, ...LOOPBACK_NAMES])
    await kv.put({ key, value: Buffer.from(JSON.stringify({ version, address, certificate })) })
    signed.push(address)
  }
  return signed
}

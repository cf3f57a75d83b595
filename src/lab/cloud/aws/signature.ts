// Checks Signature Version 4 of a call to EC2. It shares no code with the daemon's signer, so that each tests the other.
import { createHash, createHmac } from 'node:crypto'
import { type CredentialIssuer, type ServiceCall, ServiceRefusal } from '../service.ts'
import { AWS_REGION } from './resources.ts'

const ALGORITHM = 'AWS4-HMAC-SHA256'
const AUTHORIZATION = /^AWS4-HMAC-SHA256 Credential=(\w+)\/[^,]+, ?SignedHeaders=([^,]+), ?Signature=(\w+)$/
const MAX_SKEW_MS = 15 * 60_000

/** Returns the host whose credentials have signed a POST without a query. @throws ServiceRefusal */
export function signingHost(call: ServiceCall, issuer: CredentialIssuer): string {
  const [, keyId, signedHeaders = '', signature] = AUTHORIZATION.exec(call.headers.authorization ?? '') ?? []
  const credentials = issuer.find((issued) => issued.keyId === keyId)
  const time = String(call.headers['x-amz-date'])
  const isAuthentic =
    credentials !== undefined &&
    credentials.token === call.headers['x-amz-security-token'] &&
    signedHeaders.split(';').includes('host') &&
    signature === signatureOf(call, signedHeaders, time, credentials.secret)
  if (!isAuthentic) {
    throw new ServiceRefusal(401, 'AuthFailure', 'AWS was not able to validate the provided access credentials')
  }
  const signedAtMs = Date.parse(time.replace(/^(....)(..)(..)T(..)(..)(..)Z$/, '$1-$2-$3T$4:$5:$6Z'))
  if (credentials.expiresAtMs > Date.now() && Math.abs(signedAtMs - Date.now()) < MAX_SKEW_MS) return credentials.host
  throw new ServiceRefusal(400, 'RequestExpired', 'Request has expired.')
}

/** The scope is the stand-in's own, so a signature for another region or service differs. */
function signatureOf({ method, url, headers, body }: ServiceCall, names: string, time: string, secret: string): string {
  const sha256 = (text: string) => createHash('sha256').update(text).digest('hex')
  const lines = names.split(';').map((name) => `${name}:${String(headers[name]).trim().replace(/ +/g, ' ')}\n`)
  const canonical = [method, url.pathname, '', lines.join(''), names, sha256(body)].join('\n')
  const scope = [time.slice(0, 8), AWS_REGION, 'ec2', 'aws4_request']
  const text = [ALGORITHM, time, scope.join('/'), sha256(canonical)].join('\n')
  let key: Buffer = Buffer.from(`AWS4${secret}`)
  for (const part of [...scope, text]) key = createHmac('sha256', key).update(part).digest()
  return key.toString('hex')
}

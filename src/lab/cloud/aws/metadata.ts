// The instance metadata service of AWS, with IMDSv2 required: every read needs the token of a session.
import { createHmac, randomBytes } from 'node:crypto'
import { type CredentialIssuer, plainResponse, type ServiceCall, type ServiceResponse } from '../service.ts'
import type { VpcInstance } from '../vpc.ts'
import { AWS_REGION, AWS_ROLE, awsIdOf, awsZoneOf } from './resources.ts'

const TTL_HEADER = 'x-aws-ec2-metadata-token-ttl-seconds'
const MAX_TTL_SECONDS = 21_600

export class AwsMetadata {
  readonly #issuer: CredentialIssuer
  /** Signs the tokens, so that none needs to be stored. */
  readonly #key = randomBytes(16)

  constructor(issuer: CredentialIssuer) {
    this.#issuer = issuer
  }

  answer({ method, url, headers }: ServiceCall, caller: VpcInstance): ServiceResponse {
    if (method === 'PUT' && url.pathname === '/latest/api/token') {
      const seconds = Number(headers[TTL_HEADER])
      if (!Number.isInteger(seconds) || seconds < 1 || seconds > MAX_TTL_SECONDS)
        return plainResponse(400, 'Bad Request')
      return plainResponse(200, this.#token(caller, Date.now() + 1000 * seconds), { [TTL_HEADER]: String(seconds) })
    }
    if (method !== 'GET') return plainResponse(405, 'Method Not Allowed')
    const token = String(headers['x-aws-ec2-metadata-token'])
    const expiresAtMs = Number(token.split('.')[1])
    if (!(expiresAtMs > Date.now()) || token !== this.#token(caller, expiresAtMs)) return plainResponse(401, '')
    const value = this.#value(url.pathname.replace(/^\/latest\/meta-data\/|\/$/g, ''), caller)
    return value === undefined ? plainResponse(404, 'Not Found') : plainResponse(200, value)
  }

  /** A token is valid on one instance only. */
  #token({ host }: VpcInstance, expiresAtMs: number): string {
    const proof = createHmac('sha256', this.#key).update(`${host} ${expiresAtMs}`).digest('hex')
    return `made-up-session.${expiresAtMs}.${proof}`
  }

  #value(path: string, caller: VpcInstance): string | undefined {
    if (path === `iam/security-credentials/${AWS_ROLE}`) {
      const { keyId, secret, token, expiresAtMs } = this.#issuer.of(caller.host)
      const keys = { AccessKeyId: keyId, SecretAccessKey: secret, Token: token }
      const expiration = new Date(expiresAtMs).toISOString().replace(/\.\d+/, '')
      return JSON.stringify({ Code: 'Success', Type: 'AWS-HMAC', ...keys, Expiration: expiration })
    }
    return new Map([
      ['instance-id', awsIdOf('i', caller.host)],
      ['local-ipv4', caller.address],
      ['placement/region', AWS_REGION],
      ['placement/availability-zone', awsZoneOf(caller)],
      ['iam/security-credentials', AWS_ROLE],
    ]).get(path)
  }
}

// The stand-in for AWS: the Query protocol of EC2, a signed form that is answered in XML, and the metadata service.
import { createHash, createHmac, randomBytes, randomUUID } from 'node:crypto'
import {
  CredentialIssuer,
  isDenied,
  isThrottled,
  plainResponse,
  type ServiceCall,
  ServiceRefusal,
  type ServiceResponse,
  type StandInLab,
} from '../service.ts'
import type { VpcInstance } from '../vpc.ts'
import { EC2_ACTIONS, unauthorizedOperation } from './actions.ts'
import { AWS_REGION, AWS_ROLE, awsIdOf, awsZoneOf, xmlContent } from './resources.ts'

const VERSION = '2016-11-15'

const TTL_HEADER = 'x-aws-ec2-metadata-token-ttl-seconds'
const MAX_TTL_SECONDS = 21_600

const ALGORITHM = 'AWS4-HMAC-SHA256'
const AUTHORIZATION = /^AWS4-HMAC-SHA256 Credential=(\w+)\/[^,]+, ?SignedHeaders=([^,]+), ?Signature=(\w+)$/
const MAX_SKEW_MS = 15 * 60_000

export class AwsStandIn {
  readonly #lab: StandInLab
  readonly #issuer: CredentialIssuer
  /** Signs the tokens of the metadata service, so that none needs to be stored. */
  readonly #key = randomBytes(16)

  constructor(lab: StandInLab) {
    this.#lab = lab
    this.#issuer = new CredentialIssuer(lab)
  }

  async api(call: ServiceCall): Promise<ServiceResponse> {
    const form = new URLSearchParams(call.body)
    const action = form.get('Action') ?? ''
    const parameters = [...form].filter(([name]) => name !== 'Action' && name !== 'Version')
    const text = [action, ...parameters.map(([, value]) => value)].join(' ')
    try {
      if (call.method !== 'POST' || call.url.search !== '' || form.get('Version') !== VERSION) {
        throw new ServiceRefusal(400, 'InvalidRequest', `The lab takes a POST of a form with Version=${VERSION}`)
      }
      const host = signingHost(call, this.#issuer)
      const content = xmlContent({ requestId: randomUUID(), ...(await this.#perform(action, form)) })
      if (!action.startsWith('Describe')) this.#lab.log('call-done', `${host}: ${text}`)
      const name = `${action}Response`
      return xmlResponse(200, `<${name} xmlns="http://ec2.amazonaws.com/doc/${VERSION}/">${content}</${name}>`)
    } catch (error) {
      if (!(error instanceof ServiceRefusal)) throw error
      this.#lab.log('call-refused', `${text}: ${error.code}`)
      const errors = { Error: { Code: error.code, Message: error.message } }
      return xmlResponse(error.status, xmlContent({ Response: { Errors: errors, RequestID: randomUUID() } }))
    }
  }

  /** @throws ServiceRefusal */
  #perform(action: string, form: URLSearchParams): object | Promise<object> {
    if (isThrottled(this.#lab)) throw new ServiceRefusal(503, 'RequestLimitExceeded', 'Request limit exceeded.')
    const perform = EC2_ACTIONS.get(action)
    if (perform === undefined) {
      throw new ServiceRefusal(
        400,
        'InvalidAction',
        `The lab has only the actions ${[...EC2_ACTIONS.keys()].join(', ')}`,
      )
    }
    if (isDenied(this.#lab, `ec2:${action}`)) throw unauthorizedOperation(action)
    if (form.get('DryRun') === 'true') {
      throw new ServiceRefusal(412, 'DryRunOperation', 'Request would have succeeded, but DryRun flag is set.')
    }
    return perform(form, this.#lab)
  }

  /** The instance metadata service of AWS, with IMDSv2 required: every read needs the token of a session. */
  metadata({ method, url, headers }: ServiceCall, caller: VpcInstance): ServiceResponse {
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

function xmlResponse(status: number, root: string): ServiceResponse {
  const headers = { 'content-type': 'text/xml;charset=UTF-8' }
  return { status, headers, body: `<?xml version="1.0" encoding="UTF-8"?>\n${root}` }
}

/**
 * Returns the host whose credentials have signed a POST without a query, by Signature Version 4. This check shares no code
 * with the daemon's signer, so that each tests the other. @throws ServiceRefusal
 */
function signingHost(call: ServiceCall, issuer: CredentialIssuer): string {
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

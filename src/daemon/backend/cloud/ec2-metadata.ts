// Identity and credentials of an EC2 instance: from the environment, else from its metadata service by IMDSv2.
import { usageError } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { condition } from '../../../model/status/conditions.ts'
import { type CloudClientOptions, CloudError } from './cloud-client.ts'
import { textAt } from './documents.ts'
import type { IssuedCredentials } from './expiring-credentials.ts'
import { CloudService, endpointIn, METADATA_ADDRESS, variableOf } from './service.ts'

export interface AwsKeys {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Empty for the keys of a user. */
  readonly sessionToken: string
}

export interface Ec2Identity {
  readonly instanceId: string
  readonly region: string
}

/** A session serves a few requests in a row. */
const SESSION_SECONDS = 60
const ROLES = 'iam/security-credentials/'

/** Reads a path below `meta-data`; resolves with `null` if it does not exist. */
type Session = (path: string) => Promise<string | null>

export class Ec2Metadata {
  /** `null`: those of the instance's role are used. */
  readonly givenKeys: AwsKeys | null
  readonly #service: CloudService
  readonly #options: CloudClientOptions

  /** @throws FlanneletteError `usage` for wrong variables */
  constructor(options: CloudClientOptions) {
    const { environment } = options
    const url = endpointIn(environment, 'AWS_EC2_METADATA_SERVICE_ENDPOINT') ?? new URL(`http://${METADATA_ADDRESS}`)
    this.givenKeys = keysOf(environment)
    this.#service = new CloudService('the metadata service', 'metadata', url, options)
    this.#options = options
  }

  /** @throws CloudError */
  async identity(): Promise<Ec2Identity> {
    const read = await this.#openSession()
    const instanceId = (await read('instance-id')) ?? ''
    const region = (await read('placement/region')) ?? ''
    // The region becomes a part of the host name that gets the signed requests.
    if ([instanceId, region].every((text) => /^[a-z0-9-]{1,63}$/.test(text))) return { instanceId, region }
    throw this.#service.failure('it names no instance and region')
  }

  /** @throws CloudError */
  async keys(): Promise<IssuedCredentials<AwsKeys>> {
    if (this.givenKeys !== null) return { value: this.givenKeys, lifetimeMs: Number.POSITIVE_INFINITY }
    const read = await this.#openSession()
    const [role = ''] = ((await read(ROLES)) ?? '').split('\n')
    if (role === '') throw noKeys('the instance has no IAM role')
    if (!/^[\w+=,.@-]+$/.test(role)) throw this.#service.failure('it names no role')
    const document = parseJsonObject((await read(ROLES + role)) ?? '')
    const value = {
      accessKeyId: textAt(document, 'AccessKeyId'),
      secretAccessKey: textAt(document, 'SecretAccessKey'),
      sessionToken: textAt(document, 'Token'),
    }
    if (value.accessKeyId === '' || value.secretAccessKey === '') throw noKeys("the instance's role has no keys")
    // Keys that seem expired are tried: this host's clock may be wrong, and AWS extends keys during its own outages.
    return { value, lifetimeMs: Date.parse(textAt(document, 'Expiration')) - this.#options.clock.wallMs() || 0 }
  }

  async #openSession(): Promise<Session> {
    const ttl = { 'X-aws-ec2-metadata-token-ttl-seconds': String(SESSION_SECONDS) }
    const token = await this.#request('PUT', 'api/token', ttl)
    if (token === null) throw this.#service.failure('it does not offer IMDSv2')
    return (path) => this.#request('GET', `meta-data/${path}`, { 'X-aws-ec2-metadata-token': token })
  }

  async #request(method: 'GET' | 'PUT', path: string, headers: Record<string, string>): Promise<string | null> {
    const service = this.#service
    const { status, body } = await service.exchange({ method, url: new URL(`latest/${path}`, service.url), headers })
    if (status === 200) return body.trim()
    if (status === 404) return null
    throw status === 429 ? service.throttled() : service.failure(`HTTP status ${status}`)
  }
}

function keysOf(environment: NodeJS.ProcessEnv): AwsKeys | null {
  const accessKeyId = variableOf(environment, 'AWS_ACCESS_KEY_ID')
  const secretAccessKey = variableOf(environment, 'AWS_SECRET_ACCESS_KEY')
  if (accessKeyId === null && secretAccessKey === null) return null
  if (accessKeyId === null || secretAccessKey === null) {
    throw usageError(
      'only one of the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set',
      "set both, or neither to use the instance's role",
    )
  }
  return { accessKeyId, secretAccessKey, sessionToken: variableOf(environment, 'AWS_SESSION_TOKEN') ?? '' }
}

function noKeys(cause: string): CloudError {
  const remedy = 'attach an instance profile to the instance, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'
  return new CloudError(condition('cloud-credentials-unusable', 'credentials', { cause, remedy }))
}

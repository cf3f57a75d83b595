// The metadata service of an EC2 instance, by IMDSv2: its identity, and the keys of its role.
import type { CloudClientOptions } from './cloud-client.ts'
import { CloudService, endpointIn, METADATA_ADDRESS } from './service.ts'

/** A session serves a few requests in a row. */
const SESSION_SECONDS = 60
const ROLES = 'iam/security-credentials/'

/** Reads a path below `meta-data`; resolves with `null` if it does not exist. */
type Session = (path: string) => Promise<string | null>

export class Ec2Metadata {
  readonly #service: CloudService

  /** @throws FlanneletteError `usage` for wrong variables */
  constructor(options: CloudClientOptions) {
    const { environment } = options
    const url = endpointIn(environment, 'AWS_EC2_METADATA_SERVICE_ENDPOINT') ?? new URL(`http://${METADATA_ADDRESS}`)
    this.#service = new CloudService('the metadata service', 'metadata', url, options)
  }

  /** @throws CloudError */
  async identity(): Promise<{ instanceId: string; region: string }> {
    const read = await this.#openSession()
    const instanceId = (await read('instance-id')) ?? ''
    const region = (await read('placement/region')) ?? ''
    // The region becomes a part of the host name that gets the signed requests.
    if ([instanceId, region].every((text) => /^[a-z0-9-]{1,63}$/.test(text))) return { instanceId, region }
    throw this.#service.failure('it names no instance and region')
  }

  /** Resolves with the JSON that has the keys of the instance's role; `null` without a role. @throws CloudError */
  async roleDocument(): Promise<string | null> {
    const read = await this.#openSession()
    const [role = ''] = ((await read(ROLES)) ?? '').split('\n')
    if (role === '') return null
    if (!/^[\w+=,.@-]+$/.test(role)) throw this.#service.failure('it names no role')
    return (await read(ROLES + role)) ?? ''
  }

  async #openSession(): Promise<Session> {
    const ttl = { 'X-aws-ec2-metadata-token-ttl-seconds': String(SESSION_SECONDS) }
    const token = await this.#service.readValue('PUT', 'latest/api/token', ttl)
    if (token === null) throw this.#service.failure('it does not offer IMDSv2')
    return (path) => this.#service.readValue('GET', `latest/meta-data/${path}`, { 'X-aws-ec2-metadata-token': token })
  }
}

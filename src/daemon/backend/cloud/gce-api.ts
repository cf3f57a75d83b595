// Calls of the Compute Engine API, with identity and access token from the metadata service of the instance.
import { randomUUID } from 'node:crypto'
import { Backoff } from '../../../base/backoff.ts'
import { delay } from '../../../base/clock.ts'
import { type JsonObject, parseJsonObject } from '../../../base/json-object.ts'
import { condition } from '../../../model/status/conditions.ts'
import { type CloudClientOptions, CloudError, type CloudRequest, unusableCredentials } from './cloud-client.ts'
import { objectsAt, textAt, valueAt } from './documents.ts'
import { ExpiringCredentials, type IssuedCredentials } from './expiring-credentials.ts'
import { CloudService, endpointIn, type Listing, METADATA_ADDRESS, quoteCloud } from './service.ts'

const DEFAULT_API = 'https://compute.googleapis.com/compute/v1/'
/** Pauses between two reads of an operation, and the time after which the next check looks at the routes instead. */
const OPERATION_POLL = { firstMs: 250, maxMs: 2000 }
const OPERATION_LIMIT_MS = 120_000

/** Reasons of errors, in lower case and without underscores: responses and operations spell them differently. */
const THROTTLED = ['ratelimitexceeded', 'userratelimitexceeded', 'resourceoperationrateexceeded']
const OUTDATED = ['notfound', 'resourcenotfound', 'alreadyexists', 'resourcealreadyexists']

interface GceCall {
  readonly method: CloudRequest['method']
  /** Below the API's URL, such as `projects/P/global/routes`. */
  readonly path: string
  /** The permission that the call needs first. */
  readonly permission: string
  readonly query?: Readonly<Record<string, string>>
  readonly body?: JsonObject
  /** Set for a page of a listing. */
  readonly listing?: Listing
  /** True if a reading asks for a resource that may have been deleted. */
  readonly mayBeGone?: boolean
}

interface Refusal {
  readonly status: number
  readonly code: string
  readonly text: string
}

export class GceApi {
  readonly service: CloudService
  readonly #metadata: CloudService
  readonly #options: CloudClientOptions
  readonly #token: ExpiringCredentials<string>
  #instance: string | null = null

  /** @throws FlanneletteError `usage` for wrong variables */
  constructor(options: CloudClientOptions) {
    const { environment, clock } = options
    const api = endpointIn(environment, 'CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE') ?? new URL(DEFAULT_API)
    const metadata = endpointIn(environment, 'GCE_METADATA_HOST', 'http://') ?? new URL(`http://${METADATA_ADDRESS}`)
    this.service = new CloudService('the Compute Engine API', 'api', api, options)
    this.#metadata = new CloudService('the metadata service', 'metadata', metadata, options)
    this.#options = options
    this.#token = new ExpiringCredentials(clock, () => this.#issueToken())
  }

  /** Resolves with the path of this instance. @throws CloudError */
  async instance(): Promise<string> {
    if (this.#instance !== null) return this.#instance
    const project = await this.#readMetadata('project/project-id')
    // The zone comes as `projects/NUMBER/zones/ZONE`.
    const zone = (await this.#readMetadata('instance/zone'))?.split('/').at(-1)
    const name = await this.#readMetadata('instance/name')
    if (![project, zone, name].every((text) => /^[a-z0-9][a-z0-9.:-]{0,127}$/.test(text ?? ''))) {
      throw this.#metadata.failure('it names no project, zone and instance')
    }
    this.#instance = `projects/${project}/zones/${zone}/instances/${name}`
    return this.#instance
  }

  /**
   * Resolves with the response.
   * @param started the call that has started the operation which this one reads
   * @throws CloudError
   */
  call(call: GceCall, started = call): Promise<JsonObject> {
    const { method, path, query = {}, body } = call
    const url = new URL(path, this.service.url)
    url.search = new URLSearchParams(query).toString()
    const content = body === undefined ? {} : { body: JSON.stringify(body) }
    return this.#token.use(async (token) => {
      const headers = { Authorization: `Bearer ${token}`, ...(body && { 'Content-Type': 'application/json' }) }
      const response = await this.service.exchange({ method, url, headers, ...content }, call.listing)
      const document = parseJsonObject(response.body)
      if (response.status !== 200 || document === null) {
        const code = textAt(objectsAt(document, 'error', 'errors')[0], 'reason') || textAt(document, 'error', 'status')
        throw this.#refusal(call, { status: response.status, code, text: textAt(document, 'error', 'message') }, token)
      }
      // An operation that has failed is a response with status 200.
      const [failure] = document.status === 'DONE' ? objectsAt(document, 'error', 'errors') : []
      if (failure === undefined) return document
      const status = Number(document.httpErrorStatusCode) || 400
      throw this.#refusal(started, { status, code: textAt(failure, 'code'), text: textAt(failure, 'message') }, token)
    })
  }

  /** Makes a call that starts a global operation of the project, and resolves when that is done. @throws CloudError */
  async write(project: string, call: GceCall): Promise<void> {
    const { clock, signal } = this.#options
    const pauses = new Backoff(OPERATION_POLL)
    const deadlineMs = clock.bootMs() + OPERATION_LIMIT_MS
    // The ID makes the cloud ignore a repetition of the request.
    let operation = await this.call({ ...call, query: { requestId: randomUUID() } })
    const path = `projects/${project}/global/operations/${encodeURIComponent(textAt(operation, 'name'))}`
    while (operation.status !== 'DONE') {
      if (clock.bootMs() >= deadlineMs) {
        throw this.service.failure(`an operation is not done after ${OPERATION_LIMIT_MS / 1000} s`)
      }
      await delay(clock, pauses.next(), signal)
      operation = await this.call({ method: 'GET', path, permission: 'compute.globalOperations.get' }, call)
    }
  }

  #refusal(call: GceCall, { status, code, text }: Refusal, token: string): CloudError {
    const kind = code.toLowerCase().replaceAll('_', '')
    const cause = quoteCloud(`${code || `HTTP status ${status}`}: ${text}`, [token])
    if (THROTTLED.includes(kind) || status === 429) return this.service.throttled()
    if (kind === 'quotaexceeded') return new CloudError(condition('cloud-quota-reached', call.path, { cause }))
    if (status === 401) {
      return unusableCredentials(
        'the API refuses the access token',
        "Check that the instance's service account is enabled.",
      )
    }
    if (kind === 'insufficientpermissions') {
      return unusableCredentials('the access token lacks a scope', 'Give the instance the access scope compute-rw.')
    }
    // A call may need several permissions, and only the explanation names the missing one.
    const named = /'(compute\.[\w.]{1,80})' permission/.exec(text)?.[1]
    if (status === 403 && (named !== undefined || kind === 'forbidden')) {
      const holder = "the instance's service account"
      return new CloudError(condition('cloud-permission-missing', named ?? call.permission, { holder }))
    }
    if (status >= 500) return this.service.fault(cause)
    if (code === '') return this.service.failure(`HTTP status ${status}, without a usable answer`)
    const isOutdated = OUTDATED.includes(kind) && (call.method !== 'GET' || call.mayBeGone === true)
    return new CloudError(condition('cloud-call-refused', call.permission, { cause }), isOutdated)
  }

  async #issueToken(): Promise<IssuedCredentials<string>> {
    const response = await this.#readMetadata('instance/service-accounts/default/token')
    if (response === null) {
      throw unusableCredentials(
        'the instance has no service account',
        'Attach a service account with the access scope compute-rw.',
      )
    }
    const document = parseJsonObject(response)
    const value = textAt(document, 'access_token')
    if (value === '') throw this.#metadata.failure('it gives no access token')
    return { value, lifetimeMs: Number(valueAt(document, 'expires_in')) * 1000 || 0 }
  }

  /** Resolves with `null` if the path does not exist. */
  #readMetadata(path: string): Promise<string | null> {
    return this.#metadata.readValue('GET', `computeMetadata/v1/${path}`, { 'Metadata-Flavor': 'Google' })
  }
}

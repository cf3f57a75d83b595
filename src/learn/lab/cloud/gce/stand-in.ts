// The stand-in for GCE: the JSON API of Compute Engine with bearer tokens, and the metadata server.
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
import { GCE_METHODS } from './methods.ts'
import { GceOperations } from './operations.ts'
import { GCE_NETWORK, GCE_PROJECT, GCE_PROJECT_NUMBER, gcePath, gceZoneOf } from './resources.ts'

const FLAVOR = { 'metadata-flavor': 'Google' }
const JSON_TYPE = { 'content-type': 'application/json; charset=UTF-8' }

export class GceStandIn {
  readonly #lab: StandInLab
  readonly #issuer: CredentialIssuer
  readonly #operations = new GceOperations()

  constructor(lab: StandInLab) {
    this.#lab = lab
    this.#issuer = new CredentialIssuer(lab)
  }

  metadata({ url, headers }: ServiceCall, caller: VpcInstance): ServiceResponse {
    if (headers['metadata-flavor'] !== 'Google')
      return plainResponse(403, 'Missing Metadata-Flavor:Google header.', FLAVOR)
    const path = url.pathname.replace(/^\/computeMetadata\/v1\//, '')
    if (path === 'instance/service-accounts/default/token') {
      const { token, expiresAtMs } = this.#issuer.of(caller.host)
      const seconds = Math.max(0, Math.floor((expiresAtMs - Date.now()) / 1000))
      const body = JSON.stringify({ access_token: token, expires_in: seconds, token_type: 'Bearer' })
      return { status: 200, headers: { ...FLAVOR, ...JSON_TYPE }, body }
    }
    const value = new Map([
      ['project/project-id', GCE_PROJECT],
      ['project/numeric-project-id', GCE_PROJECT_NUMBER],
      ['instance/name', caller.host],
      ['instance/zone', `projects/${GCE_PROJECT_NUMBER}/zones/${gceZoneOf(caller)}`],
      ['instance/network-interfaces/0/ip', caller.address],
      ['instance/network-interfaces/0/network', `projects/${GCE_PROJECT_NUMBER}/networks/${GCE_NETWORK}`],
    ]).get(path)
    return value === undefined ? plainResponse(404, 'Not Found', FLAVOR) : plainResponse(200, value, FLAVOR)
  }

  async api(call: ServiceCall): Promise<ServiceResponse> {
    const resource = call.url.pathname.replace(/^\/compute\/v1\//, '')
    try {
      return { status: 200, headers: JSON_TYPE, body: JSON.stringify(this.#perform(call, resource)) }
    } catch (error) {
      if (!(error instanceof ServiceRefusal)) throw error
      const { status, code, message } = error
      this.#lab.log('call-refused', `${call.method} ${gcePath(resource)}: ${code}`)
      const body = { error: { code: status, message, errors: [{ message, domain: 'global', reason: code }] } }
      return { status, headers: JSON_TYPE, body: JSON.stringify(body) }
    }
  }

  /** @throws ServiceRefusal */
  #perform(call: ServiceCall, resource: string): object {
    const lab = this.#lab
    const credentials = this.#issuer.find(({ token }) => call.headers.authorization === `Bearer ${token}`)
    if (credentials === undefined || credentials.expiresAtMs <= Date.now()) {
      throw new ServiceRefusal(401, 'authError', 'Request had invalid authentication credentials.')
    }
    if (isThrottled(lab)) throw new ServiceRefusal(403, 'rateLimitExceeded', 'Rate Limit Exceeded')
    const path = gcePath(resource)
    const method = resource.startsWith('projects/')
      ? GCE_METHODS.find(({ line }) => line.test(`${call.method} ${path}`))
      : undefined
    const missing = method?.permissions.find((permission) => isDenied(lab, permission))
    if (missing !== undefined) {
      throw new ServiceRefusal(403, 'forbidden', `Required '${missing}' permission for '${resource}'`)
    }
    const result = method?.handle({ ...call, path, host: credentials.host, lab, operations: this.#operations })
    if (result === undefined) throw new ServiceRefusal(404, 'notFound', `The resource '${resource}' was not found`)
    return result
  }
}

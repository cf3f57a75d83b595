// The stand-in for AWS: the Query protocol of EC2, a signed form that is answered in XML, and the metadata service.
import { randomUUID } from 'node:crypto'
import {
  CredentialIssuer,
  isDenied,
  isThrottled,
  type ServiceCall,
  ServiceRefusal,
  type ServiceResponse,
  type StandIn,
  type StandInLab,
} from '../service.ts'
import type { VpcInstance } from '../vpc.ts'
import { EC2_ACTIONS, unauthorizedOperation } from './actions.ts'
import { AwsMetadata } from './metadata.ts'
import { xmlContent } from './resources.ts'
import { signingHost } from './signature.ts'

const VERSION = '2016-11-15'

export class AwsStandIn implements StandIn {
  readonly #lab: StandInLab
  readonly #issuer: CredentialIssuer
  readonly #metadata: AwsMetadata

  constructor(lab: StandInLab) {
    this.#lab = lab
    this.#issuer = new CredentialIssuer(lab)
    this.#metadata = new AwsMetadata(this.#issuer)
  }

  metadata(call: ServiceCall, caller: VpcInstance): ServiceResponse {
    return this.#metadata.answer(call, caller)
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
}

function xmlResponse(status: number, root: string): ServiceResponse {
  const headers = { 'content-type': 'text/xml;charset=UTF-8' }
  return { status, headers, body: `<?xml version="1.0" encoding="UTF-8"?>\n${root}` }
}

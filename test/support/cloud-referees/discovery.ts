// Compares calls and answers with Google's discovery document of Compute Engine, which gives paths and schemas.
import { readFileSync } from 'node:fs'
import type { CloudRequest, CloudResponse } from '../../../src/daemon/backend/cloud/cloud-client.ts'
import { packageFile } from './python.ts'

interface Schema {
  readonly $ref?: string
  readonly type?: string
  readonly pattern?: string
  readonly enum?: readonly string[]
  readonly readOnly?: boolean
  readonly location?: 'path' | 'query'
  readonly annotations?: { readonly required?: readonly string[] }
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
}

interface Method {
  /** `compute.routes.insert` */
  readonly id: string
  readonly httpMethod: string
  readonly path: string
  readonly parameters: Readonly<Record<string, Schema>>
  readonly request?: Schema
  readonly response?: Schema
}

export class Discovery {
  readonly #document: {
    readonly basePath: string
    readonly schemas: Readonly<Record<string, Schema>>
    readonly resources: Readonly<Record<string, { readonly methods: Readonly<Record<string, Method>> }>>
  } = JSON.parse(readFileSync(packageFile('googleapiclient/discovery_cache/documents/compute.v1.json'), 'utf8'))

  /** Returns the method of a call, and what the document does not allow in the call and in a successful answer. */
  judge({ method: verb, url, body }: CloudRequest, answer: CloudResponse): { id: string; faults: string[] } {
    const { basePath, resources } = this.#document
    const patternOf = ({ path }: Method) => new RegExp(`^${basePath}${path.replace(/\{\+?(\w+)\}/g, '(?<$1>[^/]+)')}$`)
    const method = Object.values(resources)
      .flatMap(({ methods }) => Object.values(methods))
      .find((candidate) => candidate.httpMethod === verb && patternOf(candidate).test(url.pathname))
    if (method === undefined) return { id: '', faults: [`no method is ${verb} ${url.pathname}`] }
    const parameters = [...Object.entries(patternOf(method).exec(url.pathname)!.groups ?? {}), ...url.searchParams]
    const faults = [
      ...parameters.flatMap(([name, text]) => {
        const schema = method.parameters[name]
        return this.#faults(schema?.type === 'integer' ? Number(text) : text, schema, name)
      }),
      ...(body === undefined && method.request === undefined ? [] : this.#bodyFaults(method, JSON.parse(body ?? '{}'))),
      ...(answer.status === 200 ? this.#faults(JSON.parse(answer.body), method.response, 'answer') : []),
    ]
    return { id: method.id, faults }
  }

  #bodyFaults({ id, request }: Method, body: object): string[] {
    const members = Object.entries(this.#document.schemas[request?.$ref ?? '']?.properties ?? {})
    return [
      ...this.#faults(body, request, 'body'),
      ...members.flatMap(([name, { annotations, readOnly }]) => {
        if (name in body) return readOnly ? [`body.${name} is output only`] : []
        return annotations?.required?.includes(id) ? [`body.${name} is missing`] : []
      }),
    ]
  }

  #faults(value: unknown, given: Schema | undefined, where: string): string[] {
    const schema = given?.$ref === undefined ? given : this.#document.schemas[given.$ref]
    if (schema === undefined) return [`${where} is unknown`]
    const type = Array.isArray(value) ? 'array' : Number.isInteger(value) ? 'integer' : typeof value
    if (type !== schema.type) return [`${where} is ${type}, not ${schema.type}`]
    if (Array.isArray(value)) return value.flatMap((item) => this.#faults(item, schema.items, `${where}[]`))
    if (typeof value === 'object') {
      const members = Object.entries(value as object)
      return members.flatMap(([name, member]) => this.#faults(member, schema.properties?.[name], `${where}.${name}`))
    }
    const text = String(value)
    const isAllowed = new RegExp(`^(?:${schema.pattern ?? '.*'})$`).test(text) && (schema.enum?.includes(text) ?? true)
    return isAllowed ? [] : [`${where} cannot be "${text}"`]
  }
}

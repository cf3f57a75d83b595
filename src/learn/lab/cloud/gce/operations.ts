// The operations of Compute Engine: a write is answered before it is done, and its error is found in its operation.
import { randomUUID } from 'node:crypto'
import { ServiceRefusal } from '../service.ts'
import { gceLink } from './resources.ts'

interface Operation {
  readonly name: string
  readonly requestId: string | null
  resource: object
}

/** The oldest operation is forgotten beyond this number. */
const MAX_OPERATIONS = 1000
const REQUEST_ID = /^(?![-0]+$)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

export class GceOperations {
  readonly #operations: Operation[] = []

  named(name: string): object | undefined {
    return this.#operations.find((operation) => operation.name === name)?.resource
  }

  /** Returns the operation of an earlier write with this ID. @throws ServiceRefusal for an ID that is not a UUID */
  repeated(requestId: string | null): object | undefined {
    if (requestId === null) return undefined
    if (!REQUEST_ID.test(requestId)) throw new ServiceRefusal(400, 'invalid', "Invalid value for field 'requestId'")
    return this.#operations.find((operation) => operation.requestId === requestId)?.resource
  }

  start(operationType: string, targetPath: string, requestId: string | null, work: Promise<void>): object {
    const name = `operation-${randomUUID()}`
    const resource = {
      kind: 'compute#operation',
      name,
      selfLink: gceLink(`global/operations/${name}`),
      clientOperationId: requestId ?? undefined,
      operationType,
      targetLink: gceLink(targetPath),
      status: 'RUNNING',
      progress: 0,
    }
    const operation: Operation = { name, requestId, resource }
    if (this.#operations.push(operation) > MAX_OPERATIONS) this.#operations.shift()
    const finish = (result: object) => {
      operation.resource = { ...resource, status: 'DONE', progress: 100, ...result }
    }
    work.then(
      () => finish({}),
      (error: Error) => finish(failureOf(error)),
    )
    return resource
  }
}

function failureOf(error: Error): object {
  const { status, code } = error instanceof ServiceRefusal ? error : { status: 503, code: 'INTERNAL_ERROR' }
  return { httpErrorStatusCode: status, error: { errors: [{ code, message: error.message }] } }
}

// The calls of one check of the cloud. A failure becomes a condition, and one that would meet every call ends the calls.
import { inOneLine } from '../../../base/errors.ts'
import { type Condition, condition, traitsOf } from '../../../model/status/conditions.ts'
import { CloudError } from './cloud-client.ts'

export class CheckCalls {
  readonly failures: Condition[] = []

  /** Resolves with `null` if the call has failed or was not made. Never rejects. */
  async attempt<Result>(call: () => Promise<Result>): Promise<{ readonly result: Result } | null> {
    if (this.failures.some(({ code }) => traitsOf(code).failsAllCalls)) return null
    try {
      return { result: await call() }
    } catch (error) {
      const isOfCloud = error instanceof CloudError
      this.failures.push(
        isOfCloud ? error.condition : condition('check-failed', 'the cloud', { cause: inOneLine(error) }),
      )
      return null
    }
  }
}

// The waits of `init` and `join` for the services that they start. Each ends when the service is ready, when a service has
// failed, or after `--timeout`.

import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { poll, retrying, type Waiter } from '../../base/poll.ts'
import { maskSecrets } from '../../base/secrets.ts'
import { formatSpan } from '../../base/text.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { STORE_REMEDIES } from '../../model/status/setup-remedies.ts'
import { statusLine } from '../../model/status/status-line.ts'
import { setupError } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { NODE_SERVICE, type ServiceManager } from '../services/service.ts'

export interface ServiceWait extends Waiter {
  readonly signal: AbortSignal
  readonly timeoutMs: number
  readonly report: Report
  readonly services: ServiceManager
  /** The services whose failure ends the wait. */
  readonly started: readonly string[]
}

/**
 * Resolves with the first status that `isStarted` accepts.
 * @param readStatus resolves with `null` while the daemon does not answer
 * @throws FlanneletteError `setup-timeout`, `setup-failed`, `store-refused`; the reason of the signal
 */
export async function awaitNode(
  wait: ServiceWait,
  readStatus: () => Promise<DaemonStatus | null>,
  isStarted: (status: DaemonStatus) => boolean,
): Promise<DaemonStatus> {
  let state = 'the daemon does not answer'
  const ready = await poll(wait, wait.timeoutMs, async () => {
    const status = await readStatus()
    if (status !== null) {
      if (isStarted(status)) return status
      refuseRemovedNode(status)
      state = statusLine(status)
    }
    await refuseFailedService(wait)
    return null
  })
  if (ready === null) throw notReady(wait, NODE_SERVICE, state)
  return ready
}

function refuseRemovedNode({ conditions }: DaemonStatus): void {
  const removal = conditions.find(({ code }) => code === 'node-removed')
  if (removal === undefined) return
  throw new FlanneletteError('store-refused', removal.message, { remedy: STORE_REMEDIES.joined.login })
}

/**
 * Repeats a call to a service while its error is retryable. A call may take long, so the wait also ends in the middle of one.
 * @throws FlanneletteError `setup-timeout`, `setup-failed`; the error of `call`; the reason of the signal
 */
export function awaitService<T>(
  wait: ServiceWait,
  name: string,
  call: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const done = new AbortController()
  const waiter = { clock: wait.clock, signal: AbortSignal.any([wait.signal, done.signal]) }
  let state = 'it does not answer'
  const attempt = () =>
    call(waiter.signal).catch((error: unknown) => {
      state = inOneLine(error)
      throw error
    })
  const watch = async (): Promise<never> => {
    await poll(waiter, wait.timeoutMs, () => refuseFailedService(wait))
    throw notReady(wait, name, state)
  }
  return Promise.race([retrying(waiter, Infinity, attempt), watch()]).finally(() => done.abort())
}

/** Resolves with false if the service is still starting at the time limit. @throws FlanneletteError `setup-failed` */
export function awaitAuxiliary(
  wait: Omit<ServiceWait, 'started'>,
  name: string,
  responds: () => Promise<boolean>,
): Promise<boolean> {
  return poll(wait, wait.timeoutMs, async () => {
    if (await responds()) return true
    await refuseFailedService({ ...wait, started: [name] })
    return false
  })
}

async function refuseFailedService({ services, started, report }: ServiceWait): Promise<void> {
  for (const name of started) {
    if (await services.hasFailed(name)) throw await serviceFailure(name, services, report)
  }
}

function notReady({ services, timeoutMs }: ServiceWait, name: string, state: string): FlanneletteError {
  const message = `${services.label(name)} is not ready after ${formatSpan(timeoutMs)}: ${state}`
  return new FlanneletteError('setup-timeout', message, { remedy: 'Fix the cause, or raise --timeout.' })
}

/** Prints the end of the service's log, and resolves with the error. */
export async function serviceFailure(
  name: string,
  services: ServiceManager,
  report: Report,
): Promise<FlanneletteError> {
  for (const line of await services.lastLines(name)) report.note(`${name}: ${maskSecrets(line)}`)
  const cause = await services.endCause?.(name)
  if (cause) return setupError(`${services.label(name)} has failed: ${cause.why}`, cause.remedy)
  return setupError(`${services.label(name)} has failed`, 'See its log above for the cause.')
}

// What the reconciler of routes needs from a cloud: its route tables in one form, and the calls that change them.

import type { Ipv4Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { type Condition, condition, messageOf, remedyOf } from '../../../model/status/conditions.ts'

export interface CloudRoute {
  readonly table: string
  readonly destination: Ipv4Prefix
  /** `null` in a cloud that knows a route by its destination. */
  readonly name: string | null
  /** The next hop; comparable with {@link CloudView.target}. */
  readonly target: string
  /** True if it has the form in which flannel and this daemon write routes. No other route is ever changed. */
  readonly isNodeRoute: boolean
  /** False if the packets of this node do not follow it: the cloud has filtered it, or it is for instances with other tags. */
  readonly applies: boolean
  /** True if it delivers no packets: its next hop is stopped or gone. */
  readonly isDead: boolean
  /** True if its next hop is an instance that no longer exists. One that is stopped may start again. */
  readonly isOrphaned: boolean
  /** True if a node's route to the same destination can exist beside it, and is preferred. */
  readonly yields: boolean
}

/** A route table of a VPC; in Google's cloud, the routes of a network. */
export interface CloudTable {
  readonly id: string
  /** Those with an IPv4 destination. */
  readonly routes: readonly CloudRoute[]
}

/** What one reading of the cloud shows. Its texts are safe to print. */
export interface CloudView {
  /** The next hop of routes that lead to this node. */
  readonly target: string
  /** ID of the table that the packets of this node follow. */
  readonly ownTable: string
  /** All tables that can have a route to this node. */
  readonly tables: readonly CloudTable[]
  /** The setting by which the cloud drops packets that this node forwards; `null` if it passes them. */
  readonly blocker: Condition | null
  /** Addresses that the cloud may take for itself later; `null` if there are none. */
  readonly reserved: Ipv4Prefix | null
}

/** Each call resolves when the cloud has done it, and rejects with a {@link CloudError}. */
export interface CloudClient {
  /** @param address this node's address on the underlay interface */
  read(address: string): Promise<CloudView>
  /** `table` and `target` are those of a view that this client has read. */
  create(table: string, destination: Ipv4Prefix, target: string): Promise<void>
  replace(route: CloudRoute, target: string): Promise<void>
  /** A route that is gone already is not an error. */
  remove(route: CloudRoute): Promise<void>
  /** Ends the blocker of a view; absent where only the operator can. */
  enableForwarding?(target: string): Promise<void>
  /** The addresses of a next hop in the last view; none if it is gone. */
  addressesOf(target: string): Promise<readonly string[]>
  /** The command of the cloud's own program that does what `remove` does. */
  removalCommand(route: CloudRoute): readonly string[]
}

export interface CloudRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
}

export interface CloudResponse {
  readonly status: number
  readonly body: string
}

export interface CloudClientOptions {
  /** Endpoints and keys are read from it. */
  readonly environment: NodeJS.ProcessEnv
  readonly clock: Clock
  /** Ends the calls that are under way, and fails later ones. */
  readonly signal: AbortSignal
  /** Default: Node's HTTP client. */
  readonly send?: (request: CloudRequest, signal: AbortSignal) => Promise<CloudResponse>
}

/** A call has failed. The error contains no credential, and has no `cause` that could. */
export class CloudError extends FlanneletteError {
  readonly condition: Condition
  /** True if the cloud has refused the call because its subject differs from the last reading, which may lag. */
  readonly isOutdated: boolean

  constructor(condition: Condition, isOutdated = false) {
    super('cloud-failed', messageOf(condition), { remedy: remedyOf(condition) ?? '', retryable: true })
    this.condition = condition
    this.isOutdated = isOutdated
  }
}

export function failedWith(error: unknown, code: Condition['code']): boolean {
  return error instanceof CloudError && error.condition.code === code
}

export function unusableCredentials(cause: string, remedy: Remedy): CloudError {
  return new CloudError(condition('cloud-credentials-unusable', 'credentials', { cause, remedy }))
}

/** Resolves with `null` if the cloud refuses the call because its subject is gone. */
export async function unlessGone<Result>(call: Promise<Result>): Promise<Result | null> {
  try {
    return await call
  } catch (error) {
    if (error instanceof CloudError && error.isOutdated) return null
    throw error
  }
}

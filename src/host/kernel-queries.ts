// The questions that a snapshot cannot answer in advance, because they depend on a packet. None of them sends one.

import { batched } from '../base/serial-queue.ts'
import { type InNamespace, run } from './command.ts'
import type { RouteInfo } from './ip.ts'
import type { PolicyRule, RouteQuery } from './routes/policy-rules.ts'
import { lookUpRouteDetails, lookUpRoutes, type RouteDecision } from './routes/route-lookup.ts'

export interface KernelQueries {
  route(query: RouteQuery): Promise<RouteDecision>
  /** Returns the route with its source address and MTU; `undefined` if the kernel refuses the packet. */
  routeDetails(query: RouteQuery): Promise<RouteInfo | undefined>
  /** Returns the local ends of the sockets that listen on a port, as `ss` prints them. */
  listeners(protocol: string, port: number): Promise<string[]>
}

/** Concurrent queries for routes share one run of `ip`. */
export function kernelQueries(rules: readonly PolicyRule[], where: InNamespace = {}): KernelQueries {
  return {
    route: batched((queries) => lookUpRoutes(queries, rules, where)),
    routeDetails: batched((queries) => lookUpRouteDetails(queries, where)),
    async listeners(protocol, port) {
      const listing = await run(['ss', '-Hln', `--${protocol}`, `sport = :${port}`], where)
      return listing.split('\n').flatMap((line) => line.split(/\s+/)[3] ?? [])
    },
  }
}

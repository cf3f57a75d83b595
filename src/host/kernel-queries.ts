// The questions that a snapshot cannot answer in advance, because they depend on a packet. None of them sends one.

import { batched } from '../base/serial-queue.ts'
import { type InNamespace, run } from './command.ts'
import { routingMark } from './firewall/verdict/verdict.ts'
import type { RouteInfo } from './ip.ts'
import type { DescribedPacket } from './packet.ts'
import type { PolicyRule, RouteQuery } from './routes/policy-rules.ts'
import { lookUpRouteDetails, lookUpRoutes, queryWords, type RouteDecision } from './routes/route-lookup.ts'
import type { HostSnapshot } from './snapshot.ts'

export interface KernelQueries {
  route(query: RouteQuery): Promise<RouteDecision>
  /** Returns the route with its source address and MTU; `undefined` if the kernel refuses the packet. */
  routeDetails(query: RouteQuery): Promise<RouteInfo | undefined>
  /** Returns the local ends of the sockets that listen on a port, or on any, as `ss` prints them. */
  listeners(protocol: string, port?: number): Promise<string[]>
}

/** Concurrent queries for routes share one run of `ip`. */
export function kernelQueries(rules: readonly PolicyRule[], where: InNamespace = {}): KernelQueries {
  return {
    route: batched((queries) => lookUpRoutes(queries, rules, where)),
    routeDetails: batched((queries) => lookUpRouteDetails(queries, where)),
    async listeners(protocol, port) {
      const listing = await run(
        ['ss', '-Hln', `--${protocol}`, ...(port === undefined ? [] : [`sport = :${port}`])],
        where,
      )
      return listing.split('\n').flatMap((line) => line.split(/\s+/)[3] ?? [])
    },
  }
}

/** Returns queries that remember each route. They are for one question, because the routes of a host change. */
export function askingOnce(kernel: KernelQueries): KernelQueries {
  const known = new Map<string, Promise<RouteDecision>>()
  const route = (query: RouteQuery): Promise<RouteDecision> => {
    const key = `${query.packet.direction} ${queryWords(query).join(' ')}`
    const decision = known.get(key) ?? kernel.route(query)
    known.set(key, decision)
    return decision
  }
  return { ...kernel, route }
}

/** Returns the query for the route of a packet, with the mark that the firewall gives it if a policy rule reads marks. */
export function routeQueryOf(
  { rules, ruleset }: Pick<HostSnapshot, 'rules' | 'ruleset'>,
  packet: DescribedPacket,
): RouteQuery {
  const readsMark = rules.some(({ family, fwmark }) => family === packet.family && fwmark !== undefined)
  return { packet: { ...packet, destination: packet.destination! }, mark: readsMark ? routingMark(ruleset, packet) : 0 }
}

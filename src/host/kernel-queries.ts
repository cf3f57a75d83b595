// The questions that a snapshot cannot answer in advance, because they depend on a packet. None of them sends one.
import { type InNamespace, run } from './command.ts'
import { type RouteInfo, showJson } from './ip.ts'
import type { PolicyRule, RouteQuery } from './routes/policy-rules.ts'
import { lookUpRoutes, queryWords, type RouteDecision } from './routes/route-lookup.ts'

export interface KernelQueries {
  route(query: RouteQuery): Promise<RouteDecision>
  /** Returns the route with its source address and MTU; `undefined` if the kernel refuses the packet. */
  routeDetails(query: RouteQuery): Promise<RouteInfo | undefined>
  /** Returns the local ends of the sockets that listen on a port, as `ss` prints them. */
  listeners(protocol: string, port: number): Promise<string[]>
}

export function kernelQueries(rules: readonly PolicyRule[], where: InNamespace = {}): KernelQueries {
  return {
    async route(query) {
      const [decision] = await lookUpRoutes([query], rules, where)
      return decision!
    },
    async routeDetails(query) {
      const [route] = await showJson<RouteInfo>('ip', ['route', 'get', ...queryWords(query)], where).catch(() => [])
      return route
    },
    async listeners(protocol, port) {
      const listing = await run(['ss', '-Hln', `--${protocol}`, `sport = :${port}`], where)
      return listing.split('\n').flatMap((line) => line.split(/\s+/)[3] ?? [])
    },
  }
}

// A route table in memory that runs commands as the kernel does: it refuses a gateway that is not a neighbour and a route that
// exists, replaces a route with the same metric, and deletes a route that matches.
import type { Prefix } from '../../../dataplane/index.ts'
import type { RouteTable } from '../../../src/daemon/backend/routes/route-table.ts'
import type { BatchFailure, RouteInfo } from '../../../src/host/ip.ts'
import type { HostRouting } from '../../../src/host/routes/host-routing.ts'
import { describeRoute } from '../../../src/host/routes/route-entry.ts'
import { RecordingLog } from './recording-log.ts'
import { VirtualClock } from './virtual-clock.ts'

/** The `RouteTools` of a backend. `changed` reports a change of the host to the watch, and lets `ms` pass. */
export function routeTools() {
  const clock = new VirtualClock()
  const kicks: (() => void)[] = []
  const watch = (onChange: () => void) => {
    kicks.push(onChange)
    return { stop: () => {} }
  }
  const changed = (ms: number) => {
    for (const kick of kicks) kick()
    return clock.advance(ms)
  }
  return { table: new FakeRouteTable(), log: new RecordingLog(), clock, watch, changed }
}

export class FakeRouteTable implements RouteTable {
  routes: RouteInfo[] = []
  /** Every command that was run. */
  readonly commands: string[] = []
  /** Addresses that are reached by a gateway, by nothing (`null`), or by another device. All others are neighbours. */
  readonly hops = new Map<string, Partial<RouteInfo> | null>()
  /** When set, nothing can be read. */
  broken = false
  /** When set, every command fails. */
  frozen = false
  /** Number of reads. */
  reads = 0

  async read(networks: readonly Prefix[]): Promise<readonly RouteInfo[]> {
    this.reads += 1
    if (this.broken) throw new Error('no more memory')
    if (networks.length === 0) throw new Error('no networks')
    return [...this.routes]
  }

  async readAll(): Promise<HostRouting> {
    if (this.broken) throw new Error('no more memory')
    return { routes: [...this.routes], rules: [] }
  }

  async apply(commands: readonly string[]): Promise<readonly BatchFailure[]> {
    this.commands.push(...commands)
    return commands.flatMap((command, index) => {
      const message = this.#run(command)
      return message === null ? [] : [{ index, message }]
    })
  }

  async routesTo(addresses: readonly string[]): Promise<ReadonlyMap<string, RouteInfo>> {
    if (this.broken) throw new Error('no more memory')
    const found = addresses.flatMap((dst): [string, RouteInfo][] => {
      const hop = this.hops.get(dst)
      return hop === null ? [] : [[dst, { dev: 'eth0', ...hop, dst }]]
    })
    return new Map(found)
  }

  /** As `ip route` shows them. */
  get lines(): string[] {
    return this.routes.map(describeRoute)
  }

  take(): string[] {
    return this.commands.splice(0)
  }

  #run(command: string): string | null {
    if (this.frozen) return 'Operation not permitted'
    const [, verb, dst = '', ...rest] = command.split(' ')
    const words = new Map(
      rest.flatMap((word, index) => (index % 2 === 0 ? [[word, rest[index + 1] ?? ''] as const] : [])),
    )
    const route = routeOf(dst, words)
    const same = (one: RouteInfo) => one.dst === dst && (one.metric ?? 0) === (route.metric ?? 0)
    if (verb === 'delete') {
      const index = this.routes.findIndex((one) => one.dst === dst && matches(one, words))
      if (index < 0) return 'No such process'
      this.routes.splice(index, 1)
      return null
    }
    const hop = this.hops.get(route.gateway ?? '')
    if (hop === null || hop?.gateway !== undefined) return 'Nexthop has invalid gateway.'
    if (verb === 'add' && this.routes.some(same)) return 'File exists'
    const index = this.routes.findIndex(same)
    if (index < 0) this.routes.push(route)
    else this.routes[index] = route
    return null
  }
}

function routeOf(dst: string, words: ReadonlyMap<string, string>): RouteInfo {
  const usual = dst.includes(':') ? 1024 : 0
  const metric = Number(words.get('metric') ?? usual)
  const [gateway, dev, protocol] = ['via', 'dev', 'proto'].map((word) => words.get(word))
  return {
    dst,
    ...(gateway === undefined ? {} : { gateway }),
    ...(dev === undefined ? {} : { dev }),
    ...(protocol === undefined ? {} : { protocol }),
    ...(metric === 0 ? {} : { metric }),
  }
}

function matches(route: RouteInfo, words: ReadonlyMap<string, string>): boolean {
  const has: Readonly<Record<string, string | undefined>> = {
    via: route.gateway,
    dev: route.dev,
    proto: route.protocol,
    metric: String(route.metric ?? 0),
  }
  return [...words].every(([word, value]) => has[word] === value)
}

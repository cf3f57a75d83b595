// Collections whose key is the source and the destination of a packet. They are read for each packet, so they build no string.
import type { PacketEnd, PacketEnds } from './observation.ts'

const PORTS = 65_536

interface Lookup<Value> {
  source: PacketEnd | null
  destination: PacketEnd | null
  value: Value | undefined
}

export class EndsMap<Value> {
  readonly #bySource = new Map<string, Map<string, Map<number | string, Value>>>()
  /** Packets come in runs, and a live capture gives those of one direction the same objects as ends. */
  #latest: Lookup<Value> = { source: null, destination: null, value: undefined }
  #beforeLatest: Lookup<Value> = { source: null, destination: null, value: undefined }

  get(source: PacketEnd, destination: PacketEnd): Value | undefined {
    const latest = this.#latest
    if (latest.source === source && latest.destination === destination) return latest.value
    const other = this.#beforeLatest
    if (other.source === source && other.destination === destination) return other.value
    other.source = source
    other.destination = destination
    other.value = this.#bySource.get(source.host)?.get(destination.host)?.get(portsKey(source, destination))
    this.#latest = other
    this.#beforeLatest = latest
    return other.value
  }

  #forgetLookups(): void {
    this.#latest.source = null
    this.#beforeLatest.source = null
  }

  set(source: PacketEnd, destination: PacketEnd, value: Value): void {
    this.#forgetLookups()
    const byDestination = this.#bySource.get(source.host) ?? new Map()
    const byPorts = byDestination.get(destination.host) ?? new Map()
    byPorts.set(portsKey(source, destination), value)
    byDestination.set(destination.host, byPorts)
    this.#bySource.set(source.host, byDestination)
  }

  delete(source: PacketEnd, destination: PacketEnd): void {
    this.#forgetLookups()
    const byDestination = this.#bySource.get(source.host)
    const byPorts = byDestination?.get(destination.host)
    if (byDestination === undefined || byPorts === undefined) return
    byPorts.delete(portsKey(source, destination))
    if (byPorts.size === 0) byDestination.delete(destination.host)
    if (byDestination.size === 0) this.#bySource.delete(source.host)
  }
}

/** In tcpdump's text a port can be the name of a service. */
function portsKey(source: PacketEnd, destination: PacketEnd): number | string {
  const both = Number(source.port) * PORTS + Number(destination.port)
  return Number.isNaN(both) ? `${source.port} ${destination.port}` : both | 0
}

/** The ends of the latest connections that have left a table. It keeps no object for any of them. */
export class RecentEnds {
  readonly #minSize: number
  #newer = new EndsMap<true>()
  #older = new EndsMap<true>()
  #newerSize = 0

  /** Remembers between `minSize` and twice as many. */
  constructor(minSize: number) {
    this.#minSize = minSize
  }

  add({ source, destination }: PacketEnds): void {
    if (this.#newerSize === this.#minSize) {
      this.#older = this.#newer
      this.#newer = new EndsMap()
      this.#newerSize = 0
    }
    this.#newer.set(source, destination, true)
    this.#newerSize++
  }

  /** Either direction counts. */
  has({ source, destination }: PacketEnds): boolean {
    return [this.#newer, this.#older].some((ends) => ends.get(source, destination) ?? ends.get(destination, source))
  }
}

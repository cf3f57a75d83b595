// Reads the containers of an engine, and inspects only those that have changed since its last reading.
import { existsSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'
import { attempt, firstLine } from '../host/command.ts'
import { askEngine, type ContainerEngine, ENGINE_LIMIT, nonWakingCommand } from '../host/container-engine.ts'
import { type Container, containerOf, type InspectedContainer, usesOurNetwork } from './containers.ts'

/** Containers in one call of `inspect`, which prints about 8 kB for each. */
const BATCH = 100
const LIST = ['ps', '--all', '--no-trunc', '--format', '{{.ID}}|{{.Names}}|{{.Networks}}|{{.Status}}']

/** A container that the engine lists but cannot describe, as when a power cut has destroyed its layer. */
export interface DamagedContainer {
  /** In its short form. */
  readonly id: string
  /** The message of the engine. */
  readonly problem: string
}

export interface ContainerListing {
  /** Includes stopped containers: while a database is down, its name must not lead to another one. */
  readonly containers: Container[]
  /** Those that have nothing to do with the network flannelette. */
  readonly outsiders: Container[]
  readonly damaged: DamagedContainer[]
}

export class ContainerReader {
  readonly #engine: ContainerEngine
  /** By id, with what the list said just before the inspection. */
  readonly #known = new Map<string, { readonly summary: string; readonly container: Container }>()
  #changed = new Set<string>()

  constructor(engine: ContainerEngine) {
    this.#engine = engine
  }

  /** The next reading inspects this container, even if the list shows no change. */
  noteChange(id: string): void {
    this.#changed.add(id)
  }

  /** @throws FlanneletteError `host-command`, as DormantEngineError in place of starting Docker */
  async read(signal?: AbortSignal): Promise<ContainerListing> {
    for (const id of this.#changed) this.#known.delete(id)
    this.#changed = new Set()
    const summaries = await this.#list(signal)
    // Events may be lost, and a restart leaves the summary as it was.
    for (const [id, { summary, container }] of this.#known) {
      const hasEnded = container.pid !== 0 && !existsSync(`/proc/${container.pid}`)
      if (hasEnded || summaries.get(id) !== summary) this.#known.delete(id)
    }
    const listing: ContainerListing = { containers: [], outsiders: [], damaged: [] }
    const ids = [...summaries.keys()].filter((id) => !this.#known.has(id))
    for (let start = 0; start < ids.length; start += BATCH) {
      for (const container of await this.#inspect(ids.slice(start, start + BATCH), listing.damaged, signal)) {
        const summary = summaries.get(container.id)!
        // The list may lack the rest of the project of a container that has started since. The next reading shows them together.
        const isTooNew = container.pid !== 0 && summary.startsWith('Created,')
        this.#known.set(
          container.id,
          isTooNew ? { summary: '', container: { ...container, pid: 0 } } : { summary, container },
        )
      }
    }
    for (const id of summaries.keys()) {
      const container = this.#known.get(id)?.container
      if (container !== undefined) listing[usesOurNetwork(container) ? 'containers' : 'outsiders'].push(container)
    }
    return listing
  }

  /** Resolves with a summary for each id. Of a status such as `Up 2 hours (healthy)`, it leaves out the time. */
  async #list(signal?: AbortSignal): Promise<Map<string, string>> {
    const lines = (await askEngine(this.#engine, LIST, signal)).split('\n').filter(Boolean)
    return new Map(
      lines.map((line) => {
        const [id = '', name, networks = '', status = ''] = line.split('|')
        return [id, [status.match(/^\w+|\(.*?\)/g), name, networks.split(',').sort()].join()]
      }),
    )
  }

  /** Podman prints nothing if one of the containers is damaged, so halving the list finds that one. */
  async #inspect(ids: readonly string[], damaged: DamagedContainer[], signal?: AbortSignal): Promise<Container[]> {
    if (ids.length === 0) return []
    const argv = await nonWakingCommand(this.#engine, 'container', 'inspect', ...ids)
    const { exitCode, stdout, stderr } = await attempt(argv, { ...ENGINE_LIMIT, signal })
    const printed: InspectedContainer[] = exitCode === 0 ? JSON.parse(stdout) : (orNull(() => JSON.parse(stdout)) ?? [])
    const containers = printed.map(containerOf)
    if (exitCode === 0) return containers
    // inspect also fails if a container has just been removed. This call fails if the engine is gone.
    const present = await this.#list(signal)
    const unread = ids.filter((id) => present.has(id) && !printed.some(({ Id }) => Id === id))
    if (ids.length === 1) {
      damaged.push(...unread.map((id) => ({ id: id.slice(0, 12), problem: firstLine(stderr) })))
      return containers
    }
    const half = Math.ceil(unread.length / 2)
    for (const part of [unread.slice(0, half), unread.slice(half)]) {
      containers.push(...(await this.#inspect(part, damaged, signal)))
    }
    return containers
  }
}

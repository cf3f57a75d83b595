// Tells which containers are starting, before the engine lists them as running. A new port of the bridge shows at once that some
// container starts, and an event then says which. A lookup waits only if that container may have the name.
import type { Clock } from '../../base/clock.ts'
import type { ContainerEvent } from '../engine-events.ts'

/** A start may fail without a further event. */
const MEMORY_MS = 20_000

export class Starts {
  readonly #clock: Clock
  /** By container, its last event, with the last labels that any event has told. */
  readonly #events = new Map<string, ContainerEvent & { readonly atMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @param knownLabels those from the last reading of the containers */
  note(event: ContainerEvent, knownLabels: readonly string[] | null): void {
    const labels = event.labels ?? this.#events.get(event.id)?.labels ?? knownLabels
    this.#events.set(event.id, { ...event, labels, atMs: this.#clock.bootMs() })
  }

  /** Forgets the containers that have finished their start. */
  forget(hasStarted: (id: string) => boolean): void {
    const nowMs = this.#clock.bootMs()
    for (const [id, { atMs }] of this.#events) if (nowMs - atMs > MEMORY_MS || hasStarted(id)) this.#events.delete(id)
  }

  /** @param newPorts how many ports wait for their container's rules. One that no event explains may be any container's. */
  mayInclude(isWanted: (label: string) => boolean, newPorts: number): boolean {
    this.forget(() => false)
    const starts = [...this.#events.values()].filter(({ isStart }) => isStart)
    return newPorts > starts.length || starts.some(({ labels }) => labels?.some(isWanted) ?? true)
  }
}

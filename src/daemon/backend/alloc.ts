// The backend `alloc`: lease, subnet.env and firewall rules only. No packets to peers are forwarded.
import type { Backend, BackendReport } from './backend.ts'
import { emptyReport } from './report.ts'

export class AllocBackend implements Backend {
  #generation = 0

  async prepare(): Promise<void> {}

  async start(): Promise<void> {}

  async update(): Promise<void> {}

  async setPeers(): Promise<number> {
    this.#generation += 1
    return this.#generation
  }

  async stop(): Promise<void> {}

  report(): BackendReport {
    return emptyReport('none')
  }
}

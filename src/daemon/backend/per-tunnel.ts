// The backend of a node with tunnels: a backend for each tunnel, with device, sockets and workers. They start together or not at
// all, and their reports are merged.
import type { Lease } from '../../model/lease/lease.ts'
import type { Backend, BackendReport, TunnelBackend } from './backend.ts'
import { type LocalNode, type NodePlan, vtepsOf } from './node.ts'
import { mergeReports } from './report.ts'

export class PerTunnel implements Backend {
  readonly #backends: readonly [TunnelBackend, ...TunnelBackend[]]
  readonly #undo: 'keep' | 'remove'

  /**
   * @param backends one for each tunnel of the node, in the same order
   * @param undo what a failed start does with the devices of the tunnels that have started
   */
  constructor(backends: readonly [TunnelBackend, ...TunnelBackend[]], undo: 'keep' | 'remove' = 'remove') {
    this.#undo = undo
    this.#backends = backends
  }

  prepare(plan: NodePlan): Promise<unknown> {
    const plans = vtepsOf(plan)
    return this.#inOrder((backend, index) => backend.prepare(plans[index]!), 'keep')
  }

  async start(node: LocalNode): Promise<void> {
    const vteps = vtepsOf(node)
    await this.#inOrder((backend, index) => backend.start(vteps[index]!), this.#undo)
  }

  /** Updates each, also if another one fails. */
  async update(node: LocalNode): Promise<void> {
    const vteps = vtepsOf(node)
    await allOf(this.#backends.map((backend, index) => backend.update(vteps[index]!)))
  }

  async setPeers(peers: readonly Lease[], cause: string): Promise<number> {
    return Math.max(...(await allOf(this.#backends.map((backend) => backend.setPeers(peers, cause)))))
  }

  allowDirectRoutes(isAllowed: boolean): void {
    for (const backend of this.#backends) backend.allowDirectRoutes?.(isAllowed)
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await allOf(this.#backends.map((backend) => backend.stop(mode)))
  }

  report(): BackendReport {
    const [first, ...others] = this.#backends
    return mergeReports(first.report(), ...others.map((backend) => backend.report()))
  }

  /** After a failure stops all: those before with `undo`, those that the work did not reach with `keep`. */
  async #inOrder(work: (backend: TunnelBackend, index: number) => Promise<unknown>, undo: 'keep' | 'remove') {
    for (const [index, backend] of this.#backends.entries()) {
      try {
        await work(backend, index)
      } catch (error) {
        await Promise.allSettled(this.#backends.map((tunnel, other) => tunnel.stop(other < index ? undo : 'keep')))
        throw error
      }
    }
  }
}

/** Waits for all before it rejects with the first failure, so that nothing runs any more when the caller continues. */
async function allOf<T>(work: readonly Promise<T>[]): Promise<T[]> {
  const done = await Promise.allSettled(work)
  return done.map((result) => {
    if (result.status === 'rejected') throw result.reason
    return result.value
  })
}

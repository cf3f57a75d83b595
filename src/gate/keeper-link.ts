// The gate's side of its channel to the keeper, with what the keeper has told it about the hosts.
import { batched } from '../base/serial-queue.ts'
import {
  type HostRights,
  type KeeperRequest,
  type KeeperResponse,
  REFRESH,
  type Roster,
  type ToKeeper,
} from '../model/state/keeper-messages.ts'
import { Refusal } from './grpc.ts'

interface OpenRequest {
  readonly resolve: (response: KeeperResponse) => void
  readonly onProgress: (() => void) | undefined
}

export class KeeperLink {
  readonly #send: (message: ToKeeper) => void
  readonly #open = new Map<number, OpenRequest>()
  readonly #refresh = batched<null, KeeperResponse>(async (callers) => {
    const response = await this.ask({ path: REFRESH, serial: '', body: '' })
    return callers.map(() => response)
  })
  #lastId = 0
  #hosts: ReadonlyMap<string, HostRights> | null = null

  constructor(send: (message: ToKeeper) => void) {
    this.#send = send
  }

  /** `null` while the keeper cannot follow the store. */
  get hosts(): ReadonlyMap<string, HostRights> | null {
    return this.#hosts
  }

  setRoster(roster: Roster | null): void {
    this.#hosts = roster && new Map(roster)
  }

  /** Resolves when `hosts` has all that the store had at this call. @throws Refusal with the cause if the store does not answer */
  async refresh(): Promise<void> {
    const { status, body } = await this.#refresh(null)
    if (status !== 200) throw new Refusal('unavailable', body)
  }

  /** @param onProgress is called whenever the keeper has answered another request that had this option */
  ask(request: KeeperRequest, onProgress?: () => void): Promise<KeeperResponse> {
    const id = ++this.#lastId
    this.#send({ type: 'request', id, request })
    return new Promise((resolve) => this.#open.set(id, { resolve, onProgress }))
  }

  receive(id: number, response: KeeperResponse): void {
    const answered = this.#open.get(id)!
    this.#open.delete(id)
    answered.resolve(response)
    if (answered.onProgress === undefined || response.status !== 200) return
    for (const { onProgress } of this.#open.values()) onProgress?.()
  }

  log(sentence: string): void {
    this.#send({ type: 'log', sentence })
  }
}

// Kubernetes stores on the API model without sockets, under a virtual clock, with the faults of a connection.

import { writeFileSync } from 'node:fs'
import { PassThrough } from 'node:stream'
import { onTestFinished } from 'vitest'
import type { KubernetesOptions } from '../../../src/config/kubernetes-options.ts'
import type { ApiRequest, ApiResponse } from '../../../src/daemon/store/kubernetes/connection.ts'
import { KubernetesStore } from '../../../src/daemon/store/kubernetes/kubernetes-store.ts'
import { CONFIG } from '../etcd/store-harness.ts'
import { RecordingLog } from '../host/recording-log.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { settle, VirtualClock } from '../host/virtual-clock.ts'
import { SEED } from '../seed.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { ADMIN_TOKEN, ApiModel, type ApiObject, DAEMON_TOKEN } from './api-model.ts'
import { shippedRules } from './objects.ts'

const failure = (code: string) => Object.assign(new Error(code), { code })

/** Call inside a test. */
export class MemoryCluster {
  readonly clock = new VirtualClock(undefined, () => settle().then(settle))
  readonly model = new ApiModel(this.clock)
  readonly log = new RecordingLog()
  readonly netConfigPath = `${temporaryDirectory()}/net-conf.json`
  /** Of the stores, in their order. */
  readonly requests: ApiRequest[] = []
  /** Called with each request; answers in place of the model unless it returns `undefined`. */
  intercept: (request: ApiRequest) => (ApiResponse & { body: PassThrough }) | undefined = () => undefined
  /** For the pauses of the stores. */
  random = seededRandom(SEED)
  #isDown = false
  readonly #bodies = new Set<PassThrough>()

  constructor() {
    this.model.rules = shippedRules()
    writeFileSync(this.netConfigPath, CONFIG)
  }

  open(node: KubernetesOptions['node'], more: Partial<KubernetesOptions> = {}): KubernetesStore {
    const { netConfigPath, clock, log } = this
    const defaults = {
      apiUrl: null,
      kubeconfigFile: null,
      annotationPrefix: 'flannel.alpha.coreos.com/',
      setsNodeCondition: true,
    }
    const connection = {
      server: 'https://server',
      send: (request: ApiRequest, signal: AbortSignal) => this.#send(request, signal),
    }
    const store = new KubernetesStore({ ...defaults, netConfigPath, node, ...more }, connection, {
      clock,
      log,
      random: () => this.random(),
    })
    onTestFinished(() => store.close())
    return store
  }

  /** A request of an administrator; `path` follows `/api/v1/`. */
  admin(method: string, path: string, body?: ApiObject): ApiObject {
    return this.model.answer({ method, path: `/api/v1/${path}`, token: ADMIN_TOKEN, body }).content
  }

  create(...nodes: ApiObject[]): void {
    for (const node of nodes) this.admin('POST', 'nodes', node)
  }

  annotate(name: string, annotations: ApiObject): void {
    this.admin('PATCH', `nodes/${name}`, { metadata: { annotations } })
  }

  annotationsOf(name: string): ApiObject {
    return this.admin('GET', `nodes/${name}`).metadata.annotations ?? {}
  }

  get patches(): unknown[] {
    return this.requests.flatMap(({ patch }) => patch ?? [])
  }

  /** `list` or `watch` for each such request. */
  get verbs(): string[] {
    return this.requests.flatMap(({ path }) =>
      path.includes('watch=') ? 'watch' : path.includes('limit=') ? 'list' : [],
    )
  }

  /** Resets all connections. */
  cut(): void {
    for (const body of this.#bodies) body.destroy(failure('ECONNRESET'))
  }

  setOutage(isDown: boolean): void {
    this.#isDown = isDown
    if (isDown) this.cut()
  }

  async #send(request: ApiRequest, signal: AbortSignal): Promise<ApiResponse> {
    signal.throwIfAborted()
    this.requests.push(request)
    if (this.#isDown) throw failure('ECONNREFUSED')
    const { path, patch } = request
    const write =
      patch === undefined ? { method: 'GET' } : { method: 'PATCH', contentType: 'strategic', body: patch as ApiObject }
    const response = this.intercept(request) ?? this.model.respond({ ...write, path, token: DAEMON_TOKEN })
    const body = response.body.setEncoding('utf8').on('error', () => {})
    this.#bodies.add(body.on('close', () => this.#bodies.delete(body)))
    signal.addEventListener('abort', () => body.destroy(failure('ABORT_ERR')))
    return response
  }
}

/** An answer with this text. */
export function answerOf(status: number, text: string) {
  return { status, body: new PassThrough().end(text) }
}

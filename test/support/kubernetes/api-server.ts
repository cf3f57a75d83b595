// An API server over HTTPS on loopback, as tests use it: the model behind a listener, or kube-apiserver (real-server.ts).
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, request } from 'node:https'
import { tmpdir } from 'node:os'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, beforeEach, expect } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { makeCertificates } from '../etcd/certificates.ts'
import { freePort, type TlsFiles } from '../etcd/etcd-server.ts'
import { type AccessRule, ADMIN_TOKEN, ApiModel, type ApiObject, DAEMON_TOKEN } from './api-model.ts'
import { shippedRules } from './objects.ts'

/** The address at which the hosts of a test reach the server. */
export const API_ADDRESS = '192.0.2.101'

export interface ServerFiles {
  readonly directory: string
  readonly port: number
  readonly tls: TlsFiles
}

export interface ServerProcess {
  /** Resolves when it answers. Objects survive a restart. */
  start(server: ApiServer): Promise<void>
  /** Ends it without closing its watches first. */
  stop(): Promise<void>
  /** Resolves when DAEMON_TOKEN has exactly these rights. */
  setRules(rules: readonly AccessRule[], server: ApiServer): Promise<void>
  close(): Promise<void>
}

export interface RequestOptions {
  readonly token?: string
  readonly contentType?: string
}

export class ApiServer {
  readonly files: ServerFiles
  readonly #process: ServerProcess

  constructor(files: ServerFiles, process: ServerProcess) {
    this.files = files
    this.#process = process
  }

  start = () => this.#process.start(this)
  stop = () => this.#process.stop()
  setRules = (rules: readonly AccessRule[]) => this.#process.setRules(rules, this)

  /** A `path` without a slash in front follows `/api/v1/`. */
  async open(method: string, path: string, body?: ApiObject, options: RequestOptions = {}): Promise<IncomingMessage> {
    const { token = ADMIN_TOKEN, contentType = `application/${method === 'PATCH' ? 'merge-patch+' : ''}json` } = options
    const url = `https://127.0.0.1:${this.files.port}${path.startsWith('/') ? '' : '/api/v1/'}${path}`
    const headers = { authorization: `Bearer ${token}`, 'content-type': contentType }
    const sent = request(url, { method, headers, ca: readFileSync(this.files.tls.ca), agent: false })
    const [response] = await once(sent.end(body && JSON.stringify(body)), 'response')
    return response
  }

  /** Resolves with the answer, which is a Status after an error. */
  async call(method: string, path: string, body?: ApiObject, options?: RequestOptions): Promise<ApiObject> {
    return JSON.parse(await text(await this.open(method, path, body, options)))
  }

  async create(...nodes: ApiObject[]): Promise<void> {
    for (const node of nodes) expect(await this.call('POST', 'nodes', node)).toMatchObject({ kind: 'Node' })
  }

  async annotate(name: string, annotations: ApiObject): Promise<void> {
    expect(await this.call('PATCH', `nodes/${name}`, { metadata: { annotations } })).toMatchObject({ kind: 'Node' })
  }

  async annotationsOf(name: string): Promise<ApiObject> {
    return (await this.call('GET', `nodes/${name}`)).metadata.annotations ?? {}
  }

  /** Writes a kubeconfig, and returns its path. */
  kubeconfig(server = `https://127.0.0.1:${this.files.port}`, token = DAEMON_TOKEN): string {
    const path = `${mkdtempSync(`${this.files.directory}/client-`)}/kubeconfig`
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster: { server, 'certificate-authority': this.files.tls.ca } }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    }
    writeFileSync(path, JSON.stringify(config))
    return path
  }
}

/** Runs a server around the tests of a file. Each test finds no Nodes, and the rights of the shipped ClusterRole. */
export function serverUnderTest(makeProcess: (files: ServerFiles) => ServerProcess, whyNot?: string): () => ApiServer {
  let server: ApiServer
  let process: ServerProcess
  beforeEach((context) => context.skip(whyNot !== undefined, whyNot))
  if (whyNot !== undefined) return () => server
  beforeAll(async () => {
    const directory = mkdtempSync(`${tmpdir()}/flannelette-test-`)
    const files = { directory, port: await freePort(), tls: makeCertificates(directory, [API_ADDRESS]).server }
    process = makeProcess(files)
    server = new ApiServer(files, process)
    await server.start()
  })
  beforeEach(async () => {
    await server.start()
    await server.call('DELETE', 'nodes')
    await server.setRules(shippedRules())
  })
  afterAll(async () => {
    await process.close()
    rmSync(server.files.directory, { recursive: true })
  })
  return () => server
}

export function modelServer({ port, tls }: ServerFiles): ServerProcess {
  const model = new ApiModel(systemClock())
  const listener = createServer(
    { cert: readFileSync(tls.cert), key: readFileSync(tls.key) },
    async (received, response) => {
      const { method = '', url: path = '', headers } = received
      const content = await text(received).catch(() => '')
      const token = headers.authorization?.replace('Bearer ', '') ?? ''
      const { status, body } = model.respond({
        method,
        path,
        token,
        contentType: headers['content-type'],
        body: content ? JSON.parse(content) : undefined,
      })
      response.writeHead(status, { 'content-type': 'application/json' }).flushHeaders()
      pipeline(body, response, () => {})
    },
  )
  const stop = async () => {
    listener.close()
    listener.closeAllConnections()
  }
  return {
    async start() {
      if (listener.listening) return
      model.forgetEvents()
      await once(listener.listen(port, '127.0.0.1'), 'listening')
    },
    stop,
    close: stop,
    async setRules(rules) {
      model.rules = rules
    },
  }
}
